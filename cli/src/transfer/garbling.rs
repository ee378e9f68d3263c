//! Notices text that a program has read in the wrong character encoding, and saved again. PowerShell's `>` does that.

/// The bytes from 0x80 on, in the code pages 437, 850 and 1252.
const CODE_PAGES: [&str; 3] = [
    "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜ¢£¥₧ƒáíóúñÑªº¿⌐¬½¼¡«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐\
     └┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\u{a0}",
    "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐\
     └┴┬├─┼ãÃ╚╔╩╦╠═╬¤ðÐÊËÈıÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ¯´\u{ad}±‗¾¶§÷¸°¨·¹³²■\u{a0}",
    "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ\u{a0}¡¢£¤¥¦§¨©ª«¬\u{ad}®¯°±²³´µ¶·¸¹º»¼½¾¿\
     ÀÁÂÃÄÅÆÇÈÉÊËÌÍÎÏÐÑÒÓÔÕÖ×ØÙÚÛÜÝÞßàáâãäåæçèéêëìíîïðñòóôõö÷øùúûüýþÿ",
];

/// The evidence of one file's strings.
#[derive(Debug, Default)]
pub(super) struct Garbling {
    has_garbled: bool,
    /// Some string is beyond ASCII, and not garbled.
    has_sound: bool,
    /// Some string has U+FFFD, which programs put in place of bytes that are not UTF-8.
    pub(super) has_replacement: bool,
}

impl Garbling {
    pub(super) fn add(&mut self, text: &str) {
        if text.contains(char::REPLACEMENT_CHARACTER) {
            (self.has_replacement, self.has_garbled) = (true, true);
        } else if !self.has_sound && !text.is_ascii() {
            let is_garbled = CODE_PAGES.iter().any(|page| is_utf8_in(page, text));
            self.has_garbled |= is_garbled;
            self.has_sound |= !is_garbled;
        }
    }

    /// Whether all text beyond ASCII is garbled.
    pub(super) fn is_garbled(&self) -> bool {
        self.has_garbled && !self.has_sound
    }
}

/// Whether `text` is what UTF-8 looks like in this code page.
fn is_utf8_in(page: &str, text: &str) -> bool {
    let upper = |c| page.chars().zip(0x80..=0xff).find_map(|(known, byte)| (known == c).then_some(byte));
    let bytes: Option<Vec<u8>> =
        text.chars().map(|c| if c.is_ascii() { Some(c as u8) } else { upper(c) }).collect();
    bytes.is_some_and(|bytes| str::from_utf8(&bytes).is_ok())
}
