//! Notices UTF-8 that a program has read in a code page, and saved again. PowerShell's `>` does that.
//!
//! The rules need no table, so they hold for every code page. In a single-byte one, each run of characters
//! beyond ASCII begins with one that stands for a lead byte, and its second and last stand for continuation
//! bytes. A character that is seen in both roles shows that the text is sound, and a few words of real text
//! have one. A double-byte code page gives no such proof.

use std::collections::HashSet;

/// The evidence of one file's strings.
#[derive(Debug, Default)]
pub(super) struct Garbling {
    leads: HashSet<char>,
    continuations: HashSet<char>,
    /// No single-byte code page has garbled the text.
    is_refuted: bool,
    has_odd_pair: bool,
    has_east_asian: bool,
    /// Some string has U+FFFD, which programs put in place of bytes that they cannot decode.
    pub(super) has_replacement: bool,
}

impl Garbling {
    pub(super) fn add(&mut self, text: &str) {
        if text.is_ascii() {
            return;
        }
        self.has_east_asian = self.has_east_asian || text.contains(|c| matches!(c, '\u{3000}'..='\u{d7ff}'));
        if text.contains(char::REPLACEMENT_CHARACTER) {
            self.has_replacement = true;
        } else if !self.is_refuted {
            self.is_refuted = !text.split(|c: char| c.is_ascii()).all(|run| self.fits(run));
        }
    }

    /// Notes the roles of a run's characters. Returns false if they contradict those seen before.
    fn fits(&mut self, run: &str) -> bool {
        let mut rest = run.chars();
        let Some(lead) = rest.next() else { return true };
        self.has_odd_pair = self.has_odd_pair || run.chars().zip(rest.clone()).any(is_odd);
        let Some(second) = rest.next() else { return false };
        let last = rest.next_back().unwrap_or(second);
        self.leads.insert(lead);
        self.continuations.extend([second, last]);
        !(self.continuations.contains(&lead) || self.leads.contains(&second) || self.leads.contains(&last))
    }

    /// Whether all text beyond ASCII may be garbled. A file that is not from Windows needs a positive sign.
    pub(super) fn is_suspect(&self, is_from_windows: bool) -> bool {
        let has_sign = self.has_replacement || self.has_odd_pair || is_from_windows && !self.leads.is_empty();
        has_sign && !self.is_refuted || is_from_windows && self.has_east_asian
    }
}

/// Whether these neighbours are common in garbled text, and rare in real text.
fn is_odd(pair: (char, char)) -> bool {
    match pair {
        // DOS has box-drawing characters for lead bytes; a real drawing goes on with a line.
        ('─'..='▟', next) => !matches!(next, '─'..='┼'),
        // The start of a dash or a curly quote.
        ('Γ' | 'Ô', 'Ç') | ('â', '€') => true,
        (first, next) => {
            first.is_lowercase() && next.is_uppercase() || first.is_uppercase() && !next.is_alphabetic()
        }
    }
}
