//! Takes `metadata.managedFields` out of the answers of the API server, before anything parses them.
//!
//! The API server stores them as a client sends them, with any time and any nesting, and hatrack reads none of them. An object that is written
//! without them keeps those that it has.

use bytes::Bytes;
use http::Response;
use http::header::CONTENT_TYPE;
use http_body_util::BodyExt;
use hyper::body::Body;

const KEY: &[u8] = b"managedFields";

/// The same answer with `null` for the `managedFields` of an object, of the items of a list, or of the objects of a watch. The log of a pod
/// is plain text, and stays as it is.
pub(crate) fn remove<B: Body<Data = Bytes>>(
    response: Response<B>,
) -> Response<impl Body<Data = Bytes, Error = B::Error>> {
    let is_text = response.headers().get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/plain"));
    let mut filter = Filter::default();
    let mut filtered = move |chunk: Bytes| if is_text { chunk } else { Bytes::from(filter.apply(&chunk)) };
    response.map(|body| body.map_frame(move |frame| frame.map_data(&mut filtered)))
}

/// Follows JSON that arrives in chunks. It counts brackets, so its memory does not depend on the nesting.
#[derive(Default)]
struct Filter {
    place: Place,
    /// The beginning of the last string. Before a colon, that is a key.
    word: Vec<u8>,
    depth: usize,
    /// The depth of the keys of Kubernetes objects in this answer.
    object_depth: usize,
    is_in_metadata: bool,
    is_dropping: bool,
}

#[derive(Default, Clone, Copy)]
enum Place {
    #[default]
    Structure,
    String,
    Escape,
}

impl Filter {
    fn apply(&mut self, chunk: &[u8]) -> Vec<u8> {
        let mut kept = Vec::with_capacity(chunk.len());
        let mut from = 0;
        for (index, &byte) in chunk.iter().enumerate() {
            match (self.place, byte) {
                (Place::String, b'"') => self.place = Place::Structure,
                (Place::String, b'\\') => self.place = Place::Escape,
                (Place::String, _) if self.word.len() <= KEY.len() => self.word.push(byte),
                (Place::Escape, _) => {
                    self.word.push(b'\\');
                    self.word.truncate(KEY.len() + 1);
                    self.place = Place::String;
                }
                (Place::Structure, b'"') => {
                    self.word.clear();
                    self.place = Place::String;
                }
                (Place::Structure, b'{' | b'[') => self.depth += 1,
                (Place::Structure, b',' | b'}' | b']') => {
                    if self.is_dropping && self.depth == self.object_depth + 1 {
                        (self.is_dropping, from) = (false, index);
                    }
                    self.depth = self.depth.saturating_sub(usize::from(byte != b','));
                }
                (Place::Structure, b':') if !self.is_dropping && self.enter_key() => {
                    kept.extend_from_slice(&chunk[from..=index]);
                    kept.extend_from_slice(b"null");
                    self.is_dropping = true;
                }
                (Place::Structure | Place::String, _) => {}
            }
        }
        if !self.is_dropping {
            kept.extend_from_slice(&chunk[from..]);
        }
        kept
    }

    /// Returns whether the value of the key has to go.
    fn enter_key(&mut self) -> bool {
        if self.depth == 1 {
            self.object_depth = match self.word.as_slice() {
                b"items" => 3,
                b"object" => 2,
                _ => 1,
            };
        }
        if self.depth == self.object_depth {
            self.is_in_metadata = self.word == b"metadata";
        }
        self.is_in_metadata && self.depth == self.object_depth + 1 && self.word == KEY
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn log_of_a_pod_stays_as_it_is() {
        const TEXT: &str = r#"{"metadata":{"managedFields":[]}}"#;
        for (kind, stays) in [("text/plain; charset=utf-8", true), ("application/json", false)] {
            let answer = Response::builder().header(CONTENT_TYPE, kind).body(http_body_util::Full::from(TEXT)).unwrap();
            let body = remove(answer).into_body().collect().await.ok().unwrap().to_bytes();
            assert_eq!(body == TEXT, stays, "{kind}");
        }
    }

    fn filtered(text: &str, chunk: usize) -> String {
        let mut filter = Filter::default();
        String::from_utf8(text.as_bytes().chunks(chunk).flat_map(|chunk| filter.apply(chunk)).collect()).unwrap()
    }

    #[test]
    fn fields_go_from_objects_lists_and_watches_in_chunks_of_any_size() {
        let fields = r#"[{"manager":"]},\"\\","fieldsV1":{"f:metadata":{"managedFields":{}},"k:{\"a\":1}":{}}},{}]"#;
        let object = r#"{"kind":"A","metadata":{"managedFields":@,"name":"é"},"spec":{"a":[1,2]}}"#;
        let last = r#"{"metadata":{"name":"a","managedFields":@}}"#;
        for text in [
            object.to_owned(),
            format!(r#"{{"metadata":{{"resourceVersion":"1"}},"items":[{object},{last}],"kind":"List"}}"#),
            format!("{{\"type\":\"ADDED\",\"object\":{object}}}\n{{\"type\":\"DELETED\",\"object\":{last}}}\n"),
        ] {
            for chunk in 1..text.len() {
                assert_eq!(filtered(&text.replace('@', fields), chunk), text.replace('@', "null"), "{chunk}");
            }
        }
    }

    #[test]
    fn same_word_elsewhere_stays() {
        for text in [
            r#"{"metadata":{"labels":{"managedFields":"a"},"name":"managedFields"},"data":{"managedFields":"b"}}"#,
            r#"{"metadata":{"managedFieldsToo":1,"managed\nFields":2},"spec":{"metadata":{"managedFields":[]}}}"#,
            r#"{"items":[{"metadata":{"annotations":{"a":"{\"metadata\":{\"managedFields\":[]}}"}}}]}"#,
            "]} not JSON: at all",
        ] {
            assert_eq!(filtered(text, 7), text);
        }
    }

    #[test]
    fn nesting_is_unlimited() {
        let deep = "[".repeat(200_000) + &"]".repeat(200_000);
        let text = format!(r#"{{"metadata":{{"managedFields":{deep}}}}}"#);
        assert_eq!(filtered(&text, 4096), r#"{"metadata":{"managedFields":null}}"#);
    }
}
