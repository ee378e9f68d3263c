//! Reproducible random mutations of corpus files.

const MAX_INPUT_BYTES: usize = 64 << 10;
const NUMBERS: [u64; 12] = [0, 1, 2, 3, 4, 16, 0x80, 0xffff, 0x7fff_ffff, 1 << 32, u64::MAX >> 1, u64::MAX];
const TOKENS: &str = "18446744073709551615 9223372036854775807 -9223372036854775808 1e999 0 -1 0x é \u{feff} \u{10ffff} \
                      null [ { \" \\ \\u % %2f /.. , : = \n &a *a --- .";

pub(crate) struct Mutator(pub(crate) fastrand::Rng);

impl Mutator {
    fn below(&mut self, end: usize) -> usize {
        self.0.usize(..end.max(1))
    }

    fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }

    /// One of the seeds with up to four changes.
    pub(crate) fn mutation(&mut self, seeds: &[Vec<u8>]) -> Vec<u8> {
        let mut input = self.pick(seeds).clone();
        for _ in 0..*self.pick(&[1, 1, 2, 4]) {
            let other = self.pick(seeds);
            self.change(&mut input, other);
        }
        input.truncate(MAX_INPUT_BYTES);
        input
    }

    /// Avoids runs of zeros, which fill most of a page.
    fn position(&mut self, input: &[u8]) -> usize {
        let mut tries = (0..64).map(|_| self.below(input.len()));
        tries.find(|at| input[*at..].iter().take(8).any(|byte| *byte != 0)).unwrap_or(0)
    }

    fn token(&mut self) -> Vec<u8> {
        self.pick(&TOKENS.split(' ').collect::<Vec<_>>()).as_bytes().to_vec()
    }

    fn change(&mut self, input: &mut Vec<u8>, other: &[u8]) {
        let at = self.position(input);
        let length = 1 + self.below(32);
        let rest = &input[at..];
        let number = *self.pick(&NUMBERS);
        let piece: Vec<u8> = other[self.position(other)..].iter().copied().take(length).collect();
        let width = 1 << self.below(4);
        let (at, removed, inserted) = match self.below(14) {
            0 | 1 => (at, 1, vec![rest.first().unwrap_or(&0) ^ (1 << self.below(8))]),
            2 => (at, 1, vec![self.below(256) as u8]),
            3 | 4 => (at / width * width, width, number.to_le_bytes()[..width].to_vec()),
            5 => (at, width, number.to_be_bytes()[8 - width..].to_vec()),
            6 => (at, piece.len(), piece),
            7 => (at, 0, piece),
            8 => (at, *self.pick(&[1, length, rest.len()]), Vec::new()),
            9 => (at, 0, rest[..length.min(rest.len())].repeat(*self.pick(&[1, 2, 8, 200]))),
            10 => (at, 0, self.token()),
            11 => (at, self.below(4), self.token()),
            // Replaces the next decimal number.
            _ => {
                let start = at + rest.iter().position(u8::is_ascii_digit).unwrap_or(0);
                let digits = input[start..].iter().take_while(|byte| byte.is_ascii_digit()).count();
                (start, digits, if width > 2 { self.token() } else { number.to_string().into_bytes() })
            }
        };
        input.splice(at..input.len().min(at + removed), inserted);
    }
}
