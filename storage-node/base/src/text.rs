//! The text of a small file that a person saved: a password, a key, a list of users, a configuration.
//!
//! Editors on Windows put a byte-order mark first, and `>` in Windows PowerShell writes UTF-16. Neither is part of the text.

use std::borrow::Cow;

/// Why the bytes of a file are not text. The message quotes nothing of the file, and follows its name: `cannot read FILE: {error}`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// It begins with the byte-order mark of UTF-16, but is cut short or has an unpaired surrogate.
    #[error("it begins with the byte-order mark of UTF-16, but is not valid UTF-16; save it as UTF-8")]
    BrokenUtf16,
    /// Every second byte is zero.
    #[error("it looks like UTF-16 without a byte-order mark; save it as UTF-8")]
    UnmarkedUtf16,
    /// It begins with the byte-order mark of UTF-32.
    #[error("it is encoded in UTF-32; save it as UTF-8")]
    Utf32,
    /// It is in a legacy encoding such as Windows-1252, or binary.
    #[error("line {line} is not valid UTF-8; save the file as UTF-8")]
    NotUtf8 {
        /// The first such line, counted from 1.
        line: usize,
    },
}

/// The text of a file in UTF-8, with or without a byte-order mark, or in UTF-16 with one. Line ends stay as they are.
///
/// ```
/// assert_eq!(strata_base::file_text(b"\xef\xbb\xbfsecret\r\n").as_deref(), Ok("secret\r\n"));
/// assert_eq!(strata_base::file_text(b"\xff\xfeo\0k\0").as_deref(), Ok("ok"));
/// ```
pub fn file_text(file: &[u8]) -> Result<String, NotText> {
    String::from_utf8(file_bytes(file)?.into_owned()).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        NotText::NotUtf8 { line: valid.split(|byte| *byte == b'\n').count() }
    })
}

/// Like [`file_text`], for files that may hold any bytes, as passwords of Redis may: bytes that are not UTF-8 stay as they are.
pub fn file_bytes(file: &[u8]) -> Result<Cow<'_, [u8]>, NotText> {
    match file {
        [0xef, 0xbb, 0xbf, rest @ ..] => Ok(rest.into()),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(NotText::Utf32),
        [0xff, 0xfe, rest @ ..] => from_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => from_utf16(rest, u16::from_be_bytes),
        _ if is_unmarked_utf16(file) => Err(NotText::UnmarkedUtf16),
        _ => Ok(file.into()),
    }
}

/// The password in a file: its [`file_bytes`] without the line ends that follow. Spaces are part of a password.
pub fn file_password(file: &[u8]) -> Result<Vec<u8>, NotText> {
    let bytes = file_bytes(file)?;
    let length = bytes.iter().rposition(|byte| !matches!(byte, b'\n' | b'\r')).map_or(0, |last| last + 1);
    Ok(bytes[..length].to_vec())
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Cow<'static, [u8]>, NotText> {
    let (pairs, []) = bytes.as_chunks() else { return Err(NotText::BrokenUtf16) };
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    text.map(|text| text.into_bytes().into()).map_err(|_| NotText::BrokenUtf16)
}

/// In UTF-16, one byte of each Latin character is zero. Text in UTF-8 has no zeros, and random bytes have few.
fn is_unmarked_utf16(file: &[u8]) -> bool {
    let (pairs, []) = file.as_chunks::<2>() else { return false };
    let is_mostly_zero = |side: usize| pairs.iter().filter(|pair| pair[side] == 0 && pair[1 - side] != 0).count() * 4 > pairs.len() * 3;
    pairs.len() >= 2 && (is_mostly_zero(0) || is_mostly_zero(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn every_marked_encoding_gives_the_same_text() {
        let (text, marked) = ("pä𝄞 ss\r\n", "\u{feff}pä𝄞 ss\r\n");
        for file in [text.into(), marked.into(), utf16(marked, u16::to_le_bytes), utf16(marked, u16::to_be_bytes)] {
            assert_eq!(file_text(&file).as_deref(), Ok(text));
            assert_eq!(file_password(&file).as_deref(), Ok("pä𝄞 ss".as_bytes()));
        }
    }

    #[test]
    fn other_encodings_are_refused_by_name() {
        for (file, error) in [
            (utf16("secret\n", u16::to_le_bytes), NotText::UnmarkedUtf16),
            (utf16("secret\n", u16::to_be_bytes), NotText::UnmarkedUtf16),
            (b"\xff\xfea\0b".to_vec(), NotText::BrokenUtf16),
            (b"\xff\xfe\x00\xd8a\0".to_vec(), NotText::BrokenUtf16),
            (b"\xff\xfe\0\0a\0\0\0".to_vec(), NotText::Utf32),
            (b"one\ncaf\xe9\n".to_vec(), NotText::NotUtf8 { line: 2 }),
        ] {
            assert_eq!(file_text(&file), Err(error));
        }
    }

    #[test]
    fn a_password_keeps_spaces_and_binary_bytes() {
        assert_eq!(file_password(b" a\xe9\0b \n\r\n").as_deref(), Ok(&b" a\xe9\0b "[..]));
        assert_eq!(file_password(b"\xef\xbb\xbf\r\n").as_deref(), Ok(&b""[..]));
    }
}
