//! The workload of most rows: commands on numbered keys, with random values.

use super::{routes::key_bytes, window::Workload, zipf::Zipf};
use strata_e2e::harness::resp::{begin_command, decimal, encode, encode_word};

/// Where values are cut from: random bytes, so that nobody's compression makes them smaller.
const NOISE_BYTES: usize = 1 << 20;

/// What is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// SET of a random value under a random key.
    Set,
    /// GET of a random key that was set before.
    Get,
    /// GETs and SETs of keys that follow a Zipf distribution, as in YCSB. Every node must serve all keys.
    Skewed {
        /// The share of GETs.
        read_percent: u8,
    },
    /// Commands that `;` separates, and that count as one. In them `K` is a random key, each `O` another one, `N` one of [`ELEMENTS`] numbers, `R` any number, and `V` a value.
    Commands(&'static str),
}

/// How many different elements [`Work::Commands`] names.
pub const ELEMENTS: u32 = 100;

/// How the key of each request is chosen.
pub(super) enum Keys<'a> {
    Uniform(&'a [u32]),
    Zipf(&'a Zipf),
    /// Each key once, with `element` for `N` and `R`.
    InOrder {
        keys: &'a [u32],
        element: u32,
    },
}

impl Keys<'_> {
    fn choose(&mut self, rng: &mut fastrand::Rng) -> Option<u32> {
        match self {
            Keys::Uniform(keys) => Some(keys[rng.usize(..keys.len())]),
            Keys::Zipf(zipf) => Some(zipf.key(rng)),
            Keys::InOrder { keys, .. } => keys.split_off_first().copied(),
        }
    }
}

/// The requests of one connection for a [`Work`].
pub(super) struct Commands<'a> {
    work: Work,
    /// The words of each command of [`Work::Commands`].
    template: Vec<Vec<&'static str>>,
    pub(super) keys: Keys<'a>,
    noise: &'a [u8],
    value_bytes: usize,
    rng: fastrand::Rng,
}

impl<'a> Commands<'a> {
    pub(super) fn new(work: Work, keys: Keys<'a>, noise: &'a [u8], value_bytes: usize, seed: u64) -> Commands<'a> {
        let template = match work {
            Work::Commands(text) => text.split(';').map(|line| line.split_whitespace().collect()).collect(),
            _ => Vec::new(),
        };
        Commands { work, template, keys, noise, value_bytes, rng: fastrand::Rng::with_seed(seed) }
    }

    /// The seed with which another workload goes on where this one is.
    pub(super) fn seed(&self) -> u64 {
        self.rng.get_seed()
    }

    fn encode_template(&mut self, key: u32, out: &mut Vec<u8>) {
        let number = if let Keys::InOrder { element, .. } = self.keys { element } else { self.rng.u32(..) };
        let value = value(self.noise, self.value_bytes, &mut self.rng);
        for words in &self.template {
            begin_command(words.len(), out);
            for word in words {
                match (*word, &self.keys) {
                    ("O", Keys::Uniform(keys)) => encode_word(&key_bytes(keys[self.rng.usize(..keys.len())]), out),
                    ("K" | "O", _) => encode_word(&key_bytes(key), out),
                    ("N", _) => encode_word(decimal((number % ELEMENTS).into(), &mut [0; 20]), out),
                    ("R", _) => encode_word(decimal(number.into(), &mut [0; 20]), out),
                    ("V", _) => encode_word(value, out),
                    _ => encode_word(word.as_bytes(), out),
                }
            }
        }
    }
}

impl Workload for Commands<'_> {
    fn encode_next(&mut self, out: &mut Vec<u8>) -> Option<u64> {
        let key = self.keys.choose(&mut self.rng)?;
        let get = |out| encode(&[b"GET".as_slice(), &key_bytes(key)], out);
        match self.work {
            Work::Get => get(out),
            Work::Skewed { read_percent } if self.rng.u8(..100) < read_percent => get(out),
            Work::Set | Work::Skewed { .. } => {
                encode(&[b"SET".as_slice(), &key_bytes(key), value(self.noise, self.value_bytes, &mut self.rng)], out)
            }
            Work::Commands(_) => self.encode_template(key, out),
        }
        Some(key.into())
    }

    fn commands(&self) -> usize {
        self.template.len().max(1)
    }
}

/// Random bytes.
pub fn noise(seed: u64) -> Vec<u8> {
    let mut random = fastrand::Rng::with_seed(seed);
    let mut noise = vec![0; NOISE_BYTES];
    random.fill(&mut noise);
    noise
}

/// A piece of them.
pub fn value<'a>(noise: &'a [u8], bytes: usize, random: &mut fastrand::Rng) -> &'a [u8] {
    let from = random.usize(..noise.len() - bytes);
    &noise[from..from + bytes]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generator::window::Window;

    #[test]
    fn a_template_is_filled_in_and_each_of_its_commands_awaits_a_reply() {
        let keys = Keys::InOrder { keys: &[7, u32::MAX], element: 123 };
        let mut window = Window::new(Commands::new(Work::Commands("HSET K N V; EXPIRE K R"), keys, b"vvvv", 2, 1));
        let (mut requests, mut expected) = (Vec::new(), Vec::new());
        window.queue(3, &mut requests);
        for key in ["key:000000000007", "key:004294967295"] {
            encode(&["HSET", key, "23", "vv"], &mut expected);
            encode(&["EXPIRE", key, "123"], &mut expected);
        }
        assert_eq!((requests, window.in_flight.len()), (expected, 4));
    }
}
