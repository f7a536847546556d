//! A question that a cache cannot answer.

pub struct Question {
    pub text: String,
    sum: u32,
}

impl Question {
    /// The random word defeats caches of equal texts, and the numbers those of similar texts. The sum is below 1000, so it has no separator.
    pub fn random() -> Self {
        let (a, b) = (fastrand::u32(100..500), fastrand::u32(100..500));
        let word: String = std::iter::repeat_with(fastrand::lowercase).take(10).collect();
        Self { text: format!("Test {word}. Answer with the number only. What is {a} + {b}?"), sum: a + b }
    }

    /// The last number counts. Some servers leave the model's reasoning in the reply, before `</think>`.
    pub fn check(&self, reply: &str) -> Result<(), String> {
        let answer = reply.rsplit("</think>").next().unwrap_or_default();
        match answer.rsplit(|c: char| !c.is_ascii_digit()).find(|number| !number.is_empty()) {
            Some(number) if number.parse() == Ok(self.sum) => Ok(()),
            Some(number) => Err(format!("the answer is wrong: {number:.20} instead of {}", self.sum)),
            None if answer.trim().is_empty() => Err("the answer is empty".to_owned()),
            None => Err("the answer has no number".to_owned()),
        }
    }
}
