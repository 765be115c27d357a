//! Output of bounded length.

/// Text that stops growing at a limit.
pub(crate) struct BoundedText {
    text: String,
    len_max: usize,
    is_truncated: bool,
}

impl BoundedText {
    pub(crate) fn new(len_max: usize) -> BoundedText {
        BoundedText {
            text: String::new(),
            len_max,
            is_truncated: false,
        }
    }

    /// Appends as much as fits.
    pub(crate) fn push(&mut self, text: &str) {
        if self.is_truncated {
            return;
        }
        let room = self.len_max - self.text.len();
        self.is_truncated = text.len() > room;
        let mut end = room.min(text.len());
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        if self.text.len() + end > self.text.capacity() {
            // Grows as usual, but not beyond the limit, for which the memory is charged.
            let capacity = (2 * self.text.capacity()).clamp(self.text.len() + end, self.len_max);
            self.text.reserve_exact(capacity - self.text.len());
        }
        self.text.push_str(&text[..end]);
    }

    /// Starts a new line, indented by two spaces per level.
    pub(crate) fn new_line(&mut self, level: usize) {
        const SPACES: &str = "                                                                ";
        self.push("\n");
        let mut spaces = 2 * level;
        while spaces > 0 && !self.is_truncated {
            let part = spaces.min(SPACES.len());
            self.push(&SPACES[..part]);
            spaces -= part;
        }
    }

    /// Returns whether something did not fit. The rest of the output can be skipped then.
    pub(crate) fn is_truncated(&self) -> bool {
        self.is_truncated
    }

    /// Returns the text, and whether it was truncated.
    pub(crate) fn finish(self) -> (String, bool) {
        (self.text, self.is_truncated)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_cut_between_characters() {
        let mut text = BoundedText::new(6);
        text.push("ab");
        text.new_line(1);
        assert!(!text.is_truncated());
        text.push("ä");
        text.push("x");
        assert_eq!(text.finish(), ("ab\n  ".into(), true));
    }
}
