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
use std::borrow::Cow;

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
/// The sparse encoding is passed over this many bytes at a time: one vector register.
const BLOCK_BYTES: usize = 16;
/// The number of steps in which Redis joins runs after a change.
const JOIN_STEPS: usize = 5;

/// A HyperLogLog. It works on the encoded registers, and borrows them until one changes.
#[derive(Clone, Debug, PartialEq)]
pub struct Sketch<'a> {
    /// The count that was last estimated, as the header has it.
    counted: [u8; 8],
    is_dense: bool,
    /// If sparse, the runs cover exactly all registers, and each has its shortest encoding.
    registers: Cow<'a, [u8]>,
}

/// The highest value of each register among several HyperLogLogs, to count them together.
#[derive(Debug)]
pub struct Union(Vec<u8>);

impl Default for Union {
    fn default() -> Union {
        Union(vec![0; REGISTERS])
    }
}

impl Union {
    /// Includes a HyperLogLog.
    pub fn add(&mut self, sketch: &Sketch<'_>) {
        self.0.iter_mut().zip(sketch.values()).for_each(|(highest, value)| *highest = value.max(*highest));
    }

    /// About how many different elements were added to any of them.
    pub fn count(&self) -> u64 {
        estimate(histogram_of(self.0.as_chunks().0.iter().copied()))
    }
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

impl Default for Sketch<'_> {
    fn default() -> Self {
        Sketch { counted: [0; 8], is_dense: false, registers: encode_runs([Run { value: 0, length: REGISTERS }]).into() }
    }
}

impl<'a> Sketch<'a> {
    /// Reads a string; refused where it is no HyperLogLog.
    pub fn decode(bytes: &'a [u8]) -> Result<Sketch<'a>, ErrorReply> {
        const INVALID: ErrorReply = ErrorReply::fixed("WRONGTYPE Key is not a valid HyperLogLog string value.");
        const CORRUPTED: ErrorReply = ErrorReply::fixed("INVALIDOBJ Corrupted HLL object detected");
        let (header, registers) = bytes.split_first_chunk::<HEADER_BYTES>().ok_or(INVALID)?;
        let [.., a, b, c, d, e, f, g, h] = *header;
        let registers = match header[4] {
            _ if !header.starts_with(MAGIC) => return Err(INVALID),
            0 if registers.len() == DENSE_BYTES => Cow::Borrowed(registers),
            1 => check_runs(registers).ok_or(CORRUPTED)?,
            _ => return Err(INVALID),
        };
        Ok(Sketch { counted: [a, b, c, d, e, f, g, h], is_dense: header[4] == 0, registers })
    }

    /// The string.
    pub fn encode(&self) -> Vec<u8> {
        [MAGIC, &[u8::from(!self.is_dense), 0, 0, 0], &self.counted, &self.registers].concat()
    }

    /// Adds an element; whether the registers changed.
    pub fn add(&mut self, element: &[u8]) -> bool {
        let hash = hash_of(element);
        // The bit behind the hash ends every run.
        let rest = hash >> REGISTER_BITS | 1 << COUNTED_BITS;
        self.raise(hash as usize % REGISTERS, rest.trailing_zeros() as u8 + 1)
    }

    /// Takes over every register of another one that is higher.
    pub fn merge(&mut self, other: &Sketch<'_>) {
        if other.is_dense {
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
        if self.is_dense {
            return histogram_of(unpack(&self.registers));
        }
        let mut counts = [0; 64];
        runs_of(&self.registers).for_each(|run| counts[usize::from(run.value)] += run.length);
        counts
    }

    fn values(&self) -> Vec<u8> {
        let mut values = Vec::with_capacity(REGISTERS);
        if self.is_dense {
            unpack(&self.registers).for_each(|group| values.extend(group));
        } else {
            runs_of(&self.registers).for_each(|run| values.resize(values.len() + run.length, run.value));
        }
        values
    }

    /// Changes to the dense encoding.
    fn spread(&mut self) {
        if !self.is_dense {
            let mut packed = vec![0; DENSE_BYTES];
            self.values().into_iter().enumerate().for_each(|(index, value)| write_packed(&mut packed, index, value));
            (self.is_dense, self.registers) = (true, packed.into());
        }
    }

    /// Raises a register to a value, if it is lower.
    fn raise(&mut self, index: usize, value: u8) -> bool {
        if !self.is_dense {
            match raise_in_runs(&mut self.registers, index, value) {
                Some(is_raised) => return is_raised,
                None => self.spread(),
            }
        }
        let is_raised = read_packed(&self.registers, index) < value;
        if is_raised {
            write_packed(self.registers.to_mut(), index, value);
        }
        is_raised
    }
}

fn runs_of(mut bytes: &[u8]) -> impl Iterator<Item = Run> {
    std::iter::from_fn(move || {
        let (run, rest) = Run::decode(bytes)?;
        bytes = rest;
        Some(run)
    })
}

fn encode_runs(runs: impl IntoIterator<Item = Run>) -> Vec<u8> {
    let mut out = Vec::with_capacity(BLOCK_BYTES);
    runs.into_iter().for_each(|run| run.encode(&mut out));
    out
}

/// The runs that begin within the next [`BLOCK_BYTES`].
struct Block {
    bytes: usize,
    registers: usize,
    /// Whether no run takes two bytes where one would do.
    is_shortest: bool,
}

impl Block {
    /// Measures the first block of some runs; none where its last run is cut off.
    fn measure(bytes: &[u8]) -> Option<Block> {
        // A long string has few runs of two bytes. Without them, and without an early exit, both loops become vector instructions.
        if let Some(block) = bytes.first_chunk::<BLOCK_BYTES>()
            && !block.iter().fold(false, |has_long, byte| has_long | (byte >> 6 == 1))
        {
            let registers: u16 = block.iter().map(|byte| u16::from(byte & if *byte < 0x80 { 0x3f } else { 3 }) + 1).sum();
            return Some(Block { bytes: BLOCK_BYTES, registers: registers.into(), is_shortest: true });
        }
        let mut block = Block { bytes: 0, registers: 0, is_shortest: true };
        while block.bytes < bytes.len().min(BLOCK_BYTES) {
            let (run, rest) = Run::decode(&bytes[block.bytes..])?;
            let end = bytes.len() - rest.len();
            block.is_shortest &= block.bytes + run.size() == end;
            (block.bytes, block.registers) = (end, block.registers + run.length);
        }
        Some(block)
    }
}

/// The runs in their shortest encoding; none unless they cover exactly all registers.
fn check_runs(bytes: &[u8]) -> Option<Cow<'_, [u8]>> {
    let (mut rest, mut registers, mut is_shortest) = (bytes, 0, true);
    while !rest.is_empty() {
        let block = Block::measure(rest)?;
        (rest, registers, is_shortest) = (&rest[block.bytes..], registers + block.registers, is_shortest && block.is_shortest);
    }
    (registers == REGISTERS).then(|| if is_shortest { bytes.into() } else { encode_runs(runs_of(bytes)).into() })
}

/// The run of a register.
struct Located {
    run: Run,
    /// Its first byte.
    at: usize,
    /// Its first register.
    first: usize,
    previous: Option<Run>,
}

fn locate(bytes: &[u8], index: usize) -> Located {
    // The search goes on one block early, to pass the previous run.
    let ((mut at, mut first), mut ahead) = ((0, 0), (0, 0));
    while let Some(block) = Block::measure(&bytes[ahead.0..]).filter(|block| ahead.1 + block.registers <= index) {
        (at, first) = ahead;
        ahead = (at + block.bytes, first + block.registers);
    }
    let mut previous = None;
    for run in runs_of(&bytes[at..]) {
        if index < first + run.length {
            return Located { run, at, first, previous };
        }
        (at, first, previous) = (at + run.size(), first + run.length, Some(run));
    }
    unreachable!("the runs cover all registers")
}

/// Raises a register, if it is lower; none where the sparse encoding has no room for that. Only the runs that may be joined are encoded again.
fn raise_in_runs(bytes: &mut Cow<'_, [u8]>, index: usize, value: u8) -> Option<bool> {
    if value > Run::VALUE_MAX {
        return None;
    }
    let Located { run: old, at, first, previous } = locate(bytes, index);
    if old.value >= value {
        return Some(false);
    }
    let parts = [(old.value, index - first), (value, 1), (old.value, first + old.length - index - 1)];
    let parts = parts.into_iter().filter(|(_, length)| *length > 0).map(|(value, length)| Run { value, length });
    let added: usize = parts.clone().map(Run::size).sum();
    if added > old.size() && HEADER_BYTES + bytes.len() + added - old.size() > SPARSE_BYTES_MAX {
        return None;
    }
    let (begin, mut end) = (at - previous.map_or(0, Run::size), at + old.size());
    let following = runs_of(&bytes[end..]).take(JOIN_STEPS).inspect(|run| end += run.size());
    let mut runs = Vec::with_capacity(4 + JOIN_STEPS);
    runs.extend(previous.into_iter().chain(parts).chain(following));
    join_runs(&mut runs);
    *bytes = [&bytes[..begin], &encode_runs(runs), &bytes[end..]].concat().into();
    Some(true)
}

/// Joins runs of the same value, in as many steps as Redis takes.
fn join_runs(runs: &mut Vec<Run>) {
    let mut at = 0;
    for _ in 0..JOIN_STEPS {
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

/// The values of dense registers, eight from every six bytes.
fn unpack(packed: &[u8]) -> impl Iterator<Item = [u8; 8]> {
    packed.as_chunks().0.iter().map(|&[a, b, c, d, e, f]| {
        let bits = u64::from_le_bytes([a, b, c, d, e, f, 0, 0]);
        std::array::from_fn(|index| (bits >> (6 * index)) as u8 & 0x3f)
    })
}

/// How many registers have each value. Neighbours are often equal, and with one table each increment would wait for the last.
fn histogram_of(groups: impl Iterator<Item = [u8; 8]>) -> [usize; 64] {
    let mut tables = [[0_u32; 64]; 8];
    for group in groups {
        tables.iter_mut().zip(group).for_each(|(counts, value)| counts[usize::from(value & 0x3f)] += 1);
    }
    std::array::from_fn(|value| tables.iter().map(|counts| counts[value] as usize).sum())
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
                assert_eq!(sketch.is_dense, number > 1_000);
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
        let mut union = Union::default();
        [&one, &other].into_iter().for_each(|part| union.add(part));
        both.forget_count();
        assert_eq!(union.count(), both.count());
        one.merge(&other);
        assert_eq!(one.values(), both.values());
    }

    #[test]
    fn a_known_element_copies_no_registers() {
        for count in [100_u64, 10_000] {
            let mut sketch = Sketch::default();
            (0..count).for_each(|number| _ = sketch.add(&number.to_le_bytes()));
            let stored = sketch.encode();
            let mut sketch = Sketch::decode(&stored).expect("it was just encoded");
            assert!((0..count).all(|number| !sketch.add(&number.to_le_bytes())));
            assert!(matches!(sketch.registers, Cow::Borrowed(_)));
        }
    }

    #[test]
    fn a_run_is_joined_with_both_neighbours_wherever_a_block_ends() {
        let run = |value, length| Run { value, length };
        for before in 0..3 * BLOCK_BYTES {
            let around = |middle: &[Run]| encode_runs([&vec![run(2, 4); before], middle, &[run(0, REGISTERS - 4 * before - 3)]].concat());
            let mut bytes = Cow::from(around(&[run(1, 1), run(0, 1), run(1, 1)]));
            assert_eq!(raise_in_runs(&mut bytes, 4 * before + 1, 1), Some(true));
            assert_eq!(bytes, around(&[run(1, 3)]));
        }
    }

    #[test]
    fn a_short_run_in_two_bytes_is_encoded_again() {
        assert_eq!(check_runs(&[0x40, 0, 0x7f, 0xfe]).as_deref(), Some(&[0, 0x7f, 0xfe][..]));
    }

    #[test]
    fn it_takes_any_bytes() {
        let header = [MAGIC, &[1; 12]].concat();
        for registers in [&[][..], &[0x7f], &[0x7f, 0xff, 0], &[0x7f, 0xff], &[0xff; 5_000]] {
            assert_eq!(Sketch::decode(&[&header, registers].concat()).is_ok(), registers == [0x7f, 0xff]);
        }
    }
}
