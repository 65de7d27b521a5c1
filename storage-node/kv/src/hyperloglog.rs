//! HyperLogLogs in the layout of Redis: strings that say about how many different elements were added, in at most 12 KiB.
//!
//! ```text
//! "HYLL" encoding(1) unused(3) count(8, little-endian; its highest bit says that registers changed since) registers
//! encoding 0, dense: 16,384 registers of 6 bits, the first one in the lowest bits
//! encoding 1, sparse: 00xxxxxx            x + 1 registers that are 0
//!                     01xxxxxx yyyyyyyy   xy + 1 registers that are 0
//!                     1vvvvvxx            x + 1 registers that are v + 1
//! ```
//!
//! An element's hash chooses a register, which keeps the longest run of zeros in the rest of such hashes. Whoever changes registers one by one, as Redis does,
//! gets the same bytes. The estimate is that of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017).

use crate::ErrorReply;

/// Registers, and the bits of a hash that choose one.
const REGISTERS: usize = 1 << REGISTER_BITS;
const REGISTER_BITS: u32 = 14;
/// The bits of a hash in which zeros are counted.
const COUNTED_BITS: usize = 64 - REGISTER_BITS as usize;
const HEADER_BYTES: usize = 16;
const DENSE_BYTES: usize = REGISTERS * 6 / 8;
/// The longest string in the sparse encoding: Redis's `hll-sparse-max-bytes`.
const SPARSE_BYTES_MAX: usize = 3_000;
const MAGIC: &[u8] = b"HYLL";
const STALE: u8 = 0x80;

/// A HyperLogLog.
#[derive(Clone, Debug, PartialEq)]
pub struct Sketch {
    /// The count that was last estimated, as the header has it.
    counted: [u8; 8],
    registers: Registers,
}

#[derive(Clone, Debug, PartialEq)]
enum Registers {
    Sparse(Vec<Run>),
    Dense(Vec<u8>),
}

/// Registers of one value that follow each other.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Run {
    value: u8,
    length: usize,
}

impl Run {
    const VALUE_MAX: u8 = 32;
    const LENGTH_MAX: usize = 4;
    const SHORT_ZEROS_MAX: usize = 64;

    /// How many bytes it takes.
    fn size(self) -> usize {
        if self.value == 0 && self.length > Self::SHORT_ZEROS_MAX { 2 } else { 1 }
    }

    fn encode(self, out: &mut Vec<u8>) {
        let length = self.length - 1;
        match self.value {
            0 if self.size() == 2 => out.extend([0x40 | (length >> 8) as u8, length as u8]),
            0 => out.push(length as u8),
            value => out.push(0x80 | (value - 1) << 2 | length as u8),
        }
    }

    /// The first run of some bytes, and what follows it.
    fn decode(bytes: &[u8]) -> Option<(Run, &[u8])> {
        let (first, rest) = bytes.split_first()?;
        let low = usize::from(first & 0x3f);
        match first >> 6 {
            0 => Some((Run { value: 0, length: low + 1 }, rest)),
            1 => rest.split_first().map(|(next, rest)| (Run { value: 0, length: (low << 8 | usize::from(*next)) + 1 }, rest)),
            _ => Some((Run { value: (first >> 2 & 0x1f) + 1, length: low % 4 + 1 }, rest)),
        }
    }
}

impl Default for Sketch {
    fn default() -> Sketch {
        Sketch { counted: [0; 8], registers: Registers::Sparse(vec![Run { value: 0, length: REGISTERS }]) }
    }
}

impl Sketch {
    /// Reads a string; refused where it is no HyperLogLog.
    pub fn decode(bytes: &[u8]) -> Result<Sketch, ErrorReply> {
        const INVALID: ErrorReply = ErrorReply::fixed("WRONGTYPE Key is not a valid HyperLogLog string value.");
        const CORRUPTED: ErrorReply = ErrorReply::fixed("INVALIDOBJ Corrupted HLL object detected");
        let (header, registers) = bytes.split_first_chunk::<HEADER_BYTES>().ok_or(INVALID)?;
        let [.., a, b, c, d, e, f, g, h] = *header;
        let registers = match header[4] {
            _ if !header.starts_with(MAGIC) => return Err(INVALID),
            0 if registers.len() == DENSE_BYTES => Registers::Dense(registers.to_vec()),
            1 => Registers::Sparse(decode_runs(registers).ok_or(CORRUPTED)?),
            _ => return Err(INVALID),
        };
        Ok(Sketch { counted: [a, b, c, d, e, f, g, h], registers })
    }

    /// The string.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        out.extend([u8::from(!self.is_dense()), 0, 0, 0]);
        out.extend(self.counted);
        match &self.registers {
            Registers::Sparse(runs) => runs.iter().for_each(|run| run.encode(&mut out)),
            Registers::Dense(packed) => out.extend(packed),
        }
        out
    }

    /// Whether registers have a fixed place each.
    pub fn is_dense(&self) -> bool {
        matches!(self.registers, Registers::Dense(_))
    }

    /// Adds an element; whether the registers changed.
    pub fn add(&mut self, element: &[u8]) -> bool {
        let hash = hash_of(element);
        // The bit behind the hash ends every run.
        let rest = hash >> REGISTER_BITS | 1 << COUNTED_BITS;
        self.raise(hash as usize % REGISTERS, rest.trailing_zeros() as u8 + 1)
    }

    /// Takes over every register of another one that is higher.
    pub fn merge(&mut self, other: &Sketch) {
        if other.is_dense() {
            self.spread();
        }
        for (index, value) in other.values().into_iter().enumerate().filter(|(_, value)| *value > 0) {
            self.raise(index, value);
        }
    }

    /// Says in the header that the count there is of earlier registers.
    pub fn forget_count(&mut self) {
        self.counted[7] |= STALE;
    }

    /// About how many different elements were added.
    pub fn count(&self) -> u64 {
        if self.counted[7] & STALE == 0 { u64::from_le_bytes(self.counted) } else { estimate(self.histogram()) }
    }

    /// How many registers have each value.
    fn histogram(&self) -> [usize; 64] {
        let mut counts = [0; 64];
        match &self.registers {
            Registers::Sparse(runs) => runs.iter().for_each(|run| counts[usize::from(run.value)] += run.length),
            Registers::Dense(packed) => (0..REGISTERS).for_each(|index| counts[usize::from(read_packed(packed, index))] += 1),
        }
        counts
    }

    fn values(&self) -> Vec<u8> {
        match &self.registers {
            Registers::Sparse(runs) => runs.iter().flat_map(|run| std::iter::repeat_n(run.value, run.length)).collect(),
            Registers::Dense(packed) => (0..REGISTERS).map(|index| read_packed(packed, index)).collect(),
        }
    }

    /// Changes to the dense encoding.
    fn spread(&mut self) {
        if let Registers::Sparse(_) = self.registers {
            let mut packed = vec![0; DENSE_BYTES];
            self.values().into_iter().enumerate().for_each(|(index, value)| write_packed(&mut packed, index, value));
            self.registers = Registers::Dense(packed);
        }
    }

    /// Raises a register to a value, if it is lower.
    fn raise(&mut self, index: usize, value: u8) -> bool {
        if let Registers::Sparse(runs) = &mut self.registers {
            match raise_in_runs(runs, index, value) {
                Some(is_raised) => return is_raised,
                None => self.spread(),
            }
        }
        let Registers::Dense(packed) = &mut self.registers else { return false };
        let is_raised = read_packed(packed, index) < value;
        if is_raised {
            write_packed(packed, index, value);
        }
        is_raised
    }
}

fn decode_runs(mut bytes: &[u8]) -> Option<Vec<Run>> {
    let (mut runs, mut registers) = (Vec::new(), 0);
    while !bytes.is_empty() {
        let (run, rest) = Run::decode(bytes)?;
        registers += run.length;
        runs.push(run);
        bytes = rest;
    }
    (registers == REGISTERS).then_some(runs)
}

/// Raises a register, if it is lower; none where the sparse encoding has no room for that.
fn raise_in_runs(runs: &mut Vec<Run>, index: usize, value: u8) -> Option<bool> {
    if value > Run::VALUE_MAX {
        return None;
    }
    let (mut at, mut first) = (0, 0);
    while first + runs[at].length <= index {
        first += runs[at].length;
        at += 1;
    }
    let old = runs[at];
    if old.value >= value {
        return Some(false);
    }
    let parts = [(old.value, index - first), (value, 1), (old.value, first + old.length - index - 1)];
    let parts = parts.into_iter().filter(|(_, length)| *length > 0).map(|(value, length)| Run { value, length });
    let added: usize = parts.clone().map(Run::size).sum();
    if added > old.size() && HEADER_BYTES + runs.iter().map(|run| run.size()).sum::<usize>() + added - old.size() > SPARSE_BYTES_MAX {
        return None;
    }
    runs.splice(at..=at, parts);
    join_runs(runs, at.saturating_sub(1));
    Some(true)
}

/// Joins runs of the same value, in as many steps as Redis takes.
fn join_runs(runs: &mut Vec<Run>, mut at: usize) {
    const STEPS: usize = 5;
    for _ in 0..STEPS {
        let [one, next, ..] = &runs[at.min(runs.len())..] else { return };
        let length = one.length + next.length;
        if one.value > 0 && one.value == next.value && length <= Run::LENGTH_MAX {
            runs[at].length = length;
            runs.remove(at + 1);
        } else {
            at += 1;
        }
    }
}

/// Where a packed register begins: its byte, and the bit there.
fn packed_place(index: usize) -> (usize, usize) {
    (index * 6 / 8, index * 6 % 8)
}

fn read_packed(packed: &[u8], index: usize) -> u8 {
    let (byte, bit) = packed_place(index);
    let next = packed.get(byte + 1).copied().unwrap_or(0);
    (u16::from_le_bytes([packed[byte], next]) >> bit) as u8 & 0x3f
}

fn write_packed(packed: &mut [u8], index: usize, value: u8) {
    let (byte, bit) = packed_place(index);
    let ([mask_low, mask_high], [low, high]) = ((0x3f_u16 << bit).to_le_bytes(), (u16::from(value) << bit).to_le_bytes());
    packed[byte] = packed[byte] & !mask_low | low;
    // The last register ends with the last byte.
    if let Some(next) = packed.get_mut(byte + 1) {
        *next = *next & !mask_high | high;
    }
}

fn estimate(histogram: [usize; 64]) -> u64 {
    const REGISTERS_F64: f64 = REGISTERS as f64;
    /// 1 / (2 ln 2)
    const ALPHA: f64 = 0.5 / std::f64::consts::LN_2;
    let registers_of = histogram.map(|count| count as f64);
    let mut sum = REGISTERS_F64 * tau((REGISTERS_F64 - registers_of[COUNTED_BITS + 1]) / REGISTERS_F64);
    for value in (1..=COUNTED_BITS).rev() {
        sum = (sum + registers_of[value]) * 0.5;
    }
    sum += REGISTERS_F64 * sigma(registers_of[0] / REGISTERS_F64);
    (ALPHA * REGISTERS_F64 * REGISTERS_F64 / sum).round() as u64
}

/// Ertl's correction for registers that are 0, given their share.
fn sigma(mut share: f64) -> f64 {
    if share == 1.0 {
        return f64::INFINITY;
    }
    let (mut weight, mut sum) = (1.0, share);
    loop {
        share *= share;
        let before = sum;
        sum += share * weight;
        weight += weight;
        if sum == before {
            return sum;
        }
    }
}

/// Ertl's correction for registers that can grow no more, given the share of the others.
fn tau(mut share: f64) -> f64 {
    if share == 0.0 || share == 1.0 {
        return 0.0;
    }
    let (mut weight, mut sum) = (1.0, 1.0 - share);
    loop {
        share = share.sqrt();
        let before = sum;
        weight *= 0.5;
        sum -= (1.0 - share) * (1.0 - share) * weight;
        if sum == before {
            return sum / 3.0;
        }
    }
}

/// MurmurHash64A (Austin Appleby), with the seed that Redis uses.
fn hash_of(element: &[u8]) -> u64 {
    const SEED: u64 = 0xadc8_3b19;
    const FACTOR: u64 = 0xc6a4_a793_5bd1_e995;
    const SHIFT: u32 = 47;
    let mix = |word: u64| word ^ word >> SHIFT;
    let (words, rest) = element.as_chunks::<8>();
    let mut hash = SEED ^ (element.len() as u64).wrapping_mul(FACTOR);
    for word in words {
        let word = mix(u64::from_le_bytes(*word).wrapping_mul(FACTOR)).wrapping_mul(FACTOR);
        hash = (hash ^ word).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let mut word = [0; 8];
        word[..rest.len()].copy_from_slice(rest);
        hash = (hash ^ u64::from_le_bytes(word)).wrapping_mul(FACTOR);
    }
    mix(mix(hash).wrapping_mul(FACTOR))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_counts_with_an_error_of_a_few_percent_in_either_encoding() {
        let mut sketch = Sketch::default();
        for number in 1..=100_000_u64 {
            sketch.add(&number.to_le_bytes());
            if [10, 100, 1_000, 10_000, 100_000].contains(&number) {
                sketch.forget_count();
                let mut dense = sketch.clone();
                dense.spread();
                assert_eq!(sketch.count(), dense.count());
                assert!(sketch.count().abs_diff(number) <= number / 25, "{} instead of {number}", sketch.count());
                assert_eq!(Sketch::decode(&sketch.encode()), Ok(sketch.clone()));
                assert_eq!(sketch.is_dense(), number > 1_000);
            }
        }
    }

    #[test]
    fn a_merge_is_as_if_all_had_been_added_to_one() {
        let (mut one, mut other, mut both) = (Sketch::default(), Sketch::default(), Sketch::default());
        for number in 0..3_000_u64 {
            let part = if number < 1_000 { &mut one } else { &mut other };
            part.add(&number.to_le_bytes());
            both.add(&number.to_le_bytes());
        }
        one.merge(&other);
        assert_eq!(one.values(), both.values());
    }

    #[test]
    fn it_takes_any_bytes() {
        let header = [MAGIC, &[1; 12]].concat();
        for registers in [&[][..], &[0x7f], &[0x7f, 0xff, 0], &[0x7f, 0xff], &[0xff; 5_000]] {
            let decoded = Sketch::decode(&[&header, registers].concat());
            assert_eq!(decoded.is_ok(), registers == [0x7f, 0xff]);
        }
    }
}
