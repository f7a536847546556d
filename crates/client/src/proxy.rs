//! Which API servers are reached without the proxy of the environment.

use http::Uri;
use hyper_util::client::proxy::matcher::Matcher;

/// As for kubectl: loopback, and what `no_proxy`, the value of `NO_PROXY`, names.
pub(crate) fn is_exempt(server: &Uri, no_proxy: &str) -> bool {
    let matcher = Matcher::builder().all("http://proxy").no(format!("localhost,127.0.0.0/8,::1,{no_proxy}")).build();
    // The matcher takes `*` for names only.
    no_proxy.split(',').any(|entry| entry.trim() == "*") || matcher.intercept(server).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_and_the_named_servers_are_exempt() {
        for (server, no_proxy, expected) in [
            ("127.0.0.1", "", true),
            ("[::1]", "", true),
            ("localhost", "", true),
            ("10.0.0.1", "", false),
            ("10.0.0.1", "example.org, 10.0.0.0/24", true),
            ("10.0.1.1", "example.org, 10.0.0.0/24", false),
            ("10.0.1.1", "*", true),
            ("api.example.org", ".example.org", true),
            ("api.example.com", ".example.org", false),
        ] {
            let url = format!("https://{server}:6443").parse().unwrap();
            assert_eq!(is_exempt(&url, no_proxy), expected, "{server} with `{no_proxy}`");
        }
    }
}
