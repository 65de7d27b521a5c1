//! Text files as UTF-8 without a byte-order mark, whatever they were saved as. No byte is ever replaced by a question mark.

use crate::peek::{head, peek};
use encoding_rs::{Decoder, DecoderResult, UTF_8};
use serde::{Deserialize, Serialize};
use std::{
    io::{self, BufRead, Read},
    ops::Range,
    str::FromStr,
};
use strata_base::NotText;

/// The byte-order mark of UTF-8.
pub(crate) const MARK: &[u8] = b"\xef\xbb\xbf";

/// How much of a file tells its encoding, in bytes.
const HEAD_BYTES: usize = 64;

/// How much text is converted at once, in bytes.
const TEXT_BYTES: usize = 8 << 10;

/// The encoding of files that have no byte-order mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Encoding {
    /// None: values are any bytes.
    Bytes,
    /// One of the WHATWG Encoding Standard.
    Named(&'static encoding_rs::Encoding),
}

impl FromStr for Encoding {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Encoding, Self::Err> {
        let named = encoding_rs::Encoding::for_label_no_replacement(name.as_bytes()).map(Encoding::Named);
        named.or((name == "bytes").then_some(Encoding::Bytes)).ok_or("write a name such as windows-1252, shift_jis or utf-16le, or `bytes`")
    }
}

impl From<Encoding> for String {
    fn from(encoding: Encoding) -> String {
        if let Encoding::Named(named) = encoding { named.name() } else { "bytes" }.to_owned()
    }
}

impl TryFrom<String> for Encoding {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Encoding, Self::Error> {
        name.parse()
    }
}

/// The text of `input`. UTF-8 passes unchecked: its readers know the line of a mistake.
pub fn decoded<'a>(input: impl BufRead + 'a, given: Option<Encoding>) -> io::Result<Box<dyn BufRead + 'a>> {
    let mut input = peek(input, HEAD_BYTES)?;
    let (encoding, mark_bytes) = match (strata_base::file_bytes(head(&input)).err(), encoding_rs::Encoding::for_bom(head(&input)), given) {
        (Some(error @ NotText::Utf32), ..) | (Some(error @ NotText::UnmarkedUtf16), _, None) => return Err(io::Error::other(error)),
        (_, Some(marked), _) => marked,
        (_, None, Some(Encoding::Named(encoding))) => (encoding, 0),
        (_, None, Some(Encoding::Bytes) | None) => (UTF_8, 0),
    };
    input.consume(mark_bytes);
    if encoding == UTF_8 {
        return Ok(Box::new(input));
    }
    let decoder = Some(encoding.new_decoder_without_bom_handling());
    Ok(Box::new(Decoding { input, decoder, offset: mark_bytes, text: vec![0; TEXT_BYTES], unread: 0..0 }))
}

/// Converts to UTF-8. It has its own buffer, since a caller's may be too short for one character.
struct Decoding<R> {
    input: R,
    /// None after the end or an error.
    decoder: Option<Decoder>,
    offset: usize,
    text: Vec<u8>,
    unread: Range<usize>,
}

impl<R: BufRead> BufRead for Decoding<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while let Some(decoder) = self.decoder.as_mut().filter(|_| self.unread.is_empty()) {
            let input = self.input.fill_buf()?;
            let (is_last, name) = (input.is_empty(), decoder.encoding().name());
            let (result, read, written) = decoder.decode_to_utf8_without_replacement(input, &mut self.text, is_last);
            self.input.consume(read);
            (self.offset, self.unread) = (self.offset + read, 0..written);
            match result {
                DecoderResult::Malformed(..) => {
                    self.decoder = None;
                    return Err(io::Error::other(format!("it is not valid {name} near byte {}: save it as UTF-8", self.offset)));
                }
                DecoderResult::InputEmpty if is_last => self.decoder = None,
                DecoderResult::InputEmpty | DecoderResult::OutputFull => {}
            }
        }
        Ok(&self.text[self.unread.clone()])
    }

    fn consume(&mut self, bytes: usize) {
        self.unread.start += bytes;
    }
}

impl<R: BufRead> Read for Decoding<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(buffer)?;
        self.consume(length);
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::BufReader;

    /// A buffer of one byte splits every character.
    fn text(bytes: &[u8], encoding: Option<&str>) -> Result<String, String> {
        let encoding = encoding.map(|name| name.parse().expect("it is an encoding"));
        decoded(BufReader::with_capacity(1, bytes), encoding).and_then(io::read_to_string).map_err(|error| error.to_string())
    }

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_byte_order_mark_or_the_flag_says_the_encoding() {
        let plain = "key,é𝄞\r\n".repeat(5_000);
        let marked = format!("\u{feff}{plain}");
        for file in [plain.clone().into(), marked.clone().into(), utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes)] {
            assert!(text(&file, None).is_ok_and(|text| text == plain));
        }
        assert!(text(&utf16(&plain, u16::to_le_bytes), Some("utf-16le")).is_ok_and(|text| text == plain));
        assert_eq!(text(b"caf\xe9 \x80", Some("windows-1252")).as_deref(), Ok("café €"));
        assert_eq!(text("\u{feff}é".as_bytes(), Some("windows-1252")).as_deref(), Ok("é"), "the mark wins");
    }

    #[test]
    fn what_cannot_be_converted_is_refused() {
        for (file, named) in [
            (utf16("key,value\n", u16::to_le_bytes), "UTF-16 without a byte-order mark"),
            (b"\xff\xfe\0\0a\0\0\0".to_vec(), "UTF-32"),
            (b"\xff\xfea\0b".to_vec(), "not valid UTF-16LE"),
            (b"\xff\xfe\x00\xd8a\0".to_vec(), "not valid UTF-16LE"),
        ] {
            assert!(text(&file, None).is_err_and(|error| error.contains(named)), "{named}");
        }
    }
}
