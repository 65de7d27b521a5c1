//! Numbers of variable length, and byte strings behind their lengths, as RocksDB and raft-engine write them.

/// The bytes that are left to read.
pub(crate) struct Fields<'a>(pub(crate) &'a [u8]);

impl<'a> Fields<'a> {
    pub(crate) fn number(&mut self) -> Option<u64> {
        let length = self.0.iter().take(10).position(|byte| byte & 0x80 == 0)? + 1;
        let (digits, rest) = self.0.split_at(length);
        self.0 = rest;
        Some(digits.iter().rfold(0, |number, digit| number << 7 | u64::from(digit & 0x7f)))
    }

    pub(crate) fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        let (bytes, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(bytes)
    }

    /// Skips so many numbers, and then so many byte strings.
    pub(crate) fn skip(&mut self, numbers: usize, strings: usize) -> Option<()> {
        (0..numbers).try_for_each(|_| self.number().map(drop))?;
        (0..strings).try_for_each(|_| self.bytes().map(drop))
    }
}
