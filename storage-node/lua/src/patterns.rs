//! What a pattern match costs, found out before Lua's own matcher is called.
//!
//! Lua matches in C, where no instruction is counted, and it backtracks: `('a'):rep(100):find(('.-'):rep(20) .. 'b')` does not end in a lifetime. So each search is rehearsed
//! here, by the rules of section 5.4.1 of the Lua 5.1 manual, and every attempt counts as an instruction. Results and error messages still come from Lua.

use crate::{
    arguments::to_number,
    cost,
    errors::{go_on_if, plain},
    shared::Shared,
};
use mlua::{Lua, LuaString, MultiValue, Result, Value};
use std::ops::{ControlFlow, Range};

/// Matching takes stack for each item of a pattern, here and in Lua.
const PATTERN_BYTES_MAX: usize = 8_192;

/// Charges the script for a search. The arguments: subject, pattern, where it begins, how many matches are wanted, whether `^` is an anchor, and the replacement of `gsub`.
pub(crate) fn rehearse(lua: &Lua, values: MultiValue, shared: &Shared) -> Result<Value> {
    let Some((subject, pattern, start)) = operands(lua, &values)? else { return Ok(Value::Nil) };
    let (subject, pattern) = (subject.as_bytes(), pattern.as_bytes());
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(plain("pattern too long"));
    }
    // Lua cuts the limit down to C's `int`.
    let matches_max =
        values.get(3).and_then(to_number).map_or(usize::MAX, |limit| (crate::number::to_integer(limit) as i32).max(0) as usize);
    let pattern = pattern.split(|byte| *byte == 0).next().unwrap_or_default();
    let anchored = pattern.strip_prefix(b"^").filter(|_| values.get(4) == Some(&Value::Boolean(true)));
    let mut search =
        Search { subject: &subject, captures: Vec::new(), replacement_bytes: 0, copies: 0, steps: 0, steps_max: shared.steps_left() };
    search.steps = cost::scanned(pattern.len());
    if let Some(replacement) = values.get(5) {
        // The subject is copied whatever matches, and a replacement is read anew for each match.
        search.steps += cost::copied(subject.len());
        if let Value::String(text) = replacement {
            let text = text.as_bytes();
            search.steps += cost::scanned(text.len());
            (search.replacement_bytes, search.copies) = (text.len(), text.iter().filter(|byte| **byte == b'%').count() as u64);
        }
    }
    // How it ended does not matter, only what it took.
    let _ = match anchored {
        Some(pattern) => search.replaced_match(start, pattern).map_continue(drop),
        None => search.find(start, pattern, matches_max),
    };
    go_on_if(shared.charge(search.steps))
}

/// Likewise for a search without a pattern, which compares the text anew at every position.
pub(crate) fn rehearse_plain(lua: &Lua, values: MultiValue, shared: &Shared) -> Result<Value> {
    let Some((subject, wanted, start)) = operands(lua, &values)? else { return Ok(Value::Nil) };
    let (subject, wanted) = (subject.as_bytes(), wanted.as_bytes());
    for window in subject[start..].windows(wanted.len().max(1)) {
        let common = window.iter().zip(wanted.iter()).take_while(|(one, other)| one == other).count();
        go_on_if(shared.charge(1 + common as u64))?;
        if common == wanted.len() {
            break;
        }
    }
    Ok(Value::Nil)
}

/// Subject, pattern, and the offset at which the search begins. None for arguments that Lua will refuse in its own words.
fn operands(lua: &Lua, values: &MultiValue) -> Result<Option<(LuaString, LuaString, usize)>> {
    let text = |index: usize| lua.coerce_string(values.get(index).cloned().unwrap_or(Value::Nil));
    let (Some(subject), Some(pattern)) = (text(0)?, text(1)?) else { return Ok(None) };
    let length = subject.as_bytes().len();
    let start = match values.get(2).and_then(to_number).map_or(1, crate::number::to_integer) {
        from_end @ ..0 => length.saturating_sub(from_end.unsigned_abs() as usize),
        position => (position as usize).saturating_sub(1).min(length),
    };
    Ok(Some((subject, pattern, start)))
}

/// Breaks when the steps are used up, or where Lua raises an error.
type Step<T> = ControlFlow<(), T>;

enum Capture {
    Open(usize),
    Closed(Range<usize>),
    Position,
}

struct Search<'a> {
    subject: &'a [u8],
    captures: Vec<Capture>,
    replacement_bytes: usize,
    /// The maximum number of captures that the replacement names.
    copies: u64,
    steps: u64,
    steps_max: u64,
}

impl Search<'_> {
    fn charge(&mut self, steps: usize) -> Step<()> {
        self.steps += steps as u64;
        if self.steps > self.steps_max { Step::Break(()) } else { Step::Continue(()) }
    }

    fn find(&mut self, mut at: usize, pattern: &[u8], mut matches_left: usize) -> Step<()> {
        while at <= self.subject.len() && matches_left > 0 {
            let end = self.replaced_match(at, pattern)?;
            matches_left -= usize::from(end.is_some());
            at = end.unwrap_or_default().max(at + 1);
        }
        Step::Continue(())
    }

    /// Tries a match at `at`, and charges for replacing it. Each `%0` of a replacement copies all of the match.
    fn replaced_match(&mut self, at: usize, pattern: &[u8]) -> Step<Option<usize>> {
        let end = self.end_of_match(at, pattern)?;
        if let Some(end) = end {
            self.charge((cost::scanned(self.replacement_bytes) + self.copies * cost::copied(end - at)) as usize)?;
        }
        Step::Continue(end)
    }

    /// Where a match ends that begins at `at`. Leaves the captures as it found them.
    fn end_of_match(&mut self, at: usize, pattern: &[u8]) -> Step<Option<usize>> {
        self.charge(1)?;
        let text = &self.subject[at..];
        let (taken, rest) = match pattern {
            [] => return Step::Continue(Some(at)),
            [b'$'] => return Step::Continue(text.is_empty().then_some(at)),
            [b'(', b')', rest @ ..] => return self.open(Capture::Position, at, rest),
            [b'(', rest @ ..] => return self.open(Capture::Open(at), at, rest),
            [b')', rest @ ..] => return self.close(at, rest),
            [b'%', b'b', open, close, rest @ ..] => (self.balanced(text, *open, *close)?, rest),
            [b'%', b'f', rest @ ..] => {
                let (set, rest) = split_class(rest)?;
                self.charge(set.len())?;
                let [before, here] = [self.subject[..at].last(), text.first()].map(|byte| is_in(set, byte.copied().unwrap_or(0)));
                ((here && !before).then_some(0), rest)
            }
            [b'%', digit @ b'0'..=b'9', rest @ ..] => (self.repeated(text, *digit)?, rest),
            _ => return self.class(at, pattern),
        };
        taken.map_or(Step::Continue(None), |taken| self.end_of_match(at + taken, rest))
    }

    fn open(&mut self, capture: Capture, at: usize, rest: &[u8]) -> Step<Option<usize>> {
        self.captures.push(capture);
        let end = self.end_of_match(at, rest);
        self.captures.pop();
        end
    }

    fn close(&mut self, at: usize, rest: &[u8]) -> Step<Option<usize>> {
        let open = |(index, capture): (usize, &Capture)| if let Capture::Open(start) = capture { Some((index, *start)) } else { None };
        let Some((index, start)) = self.captures.iter().enumerate().rev().find_map(open) else { return Step::Break(()) };
        self.captures[index] = Capture::Closed(start..at);
        let end = self.end_of_match(at, rest);
        self.captures[index] = Capture::Open(start);
        end
    }

    /// The length of what `%bxy` takes.
    fn balanced(&mut self, text: &[u8], open: u8, close: u8) -> Step<Option<usize>> {
        let Some(inside) = text.strip_prefix(&[open]) else { return Step::Continue(None) };
        let mut depth = 1;
        let closed = inside.iter().position(|byte| {
            depth += if *byte == close { -1 } else { i64::from(*byte == open) };
            depth == 0
        });
        self.charge(closed.unwrap_or(inside.len()))?;
        Step::Continue(closed.map(|length| length + 2))
    }

    /// The length of what `%1` to `%9` takes.
    fn repeated(&mut self, text: &[u8], digit: u8) -> Step<Option<usize>> {
        let earlier = match self.captures.get(usize::from(digit.wrapping_sub(b'1'))) {
            Some(Capture::Closed(range)) => &self.subject[range.clone()],
            Some(Capture::Position) => return Step::Continue(None),
            Some(Capture::Open(_)) | None => return Step::Break(()),
        };
        self.charge(earlier.len())?;
        Step::Continue(text.starts_with(earlier).then_some(earlier.len()))
    }

    /// A character class with its repetition, and the rest of the pattern.
    fn class(&mut self, at: usize, pattern: &[u8]) -> Step<Option<usize>> {
        let (class, rest) = split_class(pattern)?;
        let (least, most, is_lazy, rest) = match rest {
            [b'?', rest @ ..] => (0, 1, false, rest),
            [b'*', rest @ ..] => (0, usize::MAX, false, rest),
            [b'+', rest @ ..] => (1, usize::MAX, false, rest),
            [b'-', rest @ ..] => (0, usize::MAX, true, rest),
            _ => (1, 1, false, rest),
        };
        let mut taken = 0;
        while taken < most {
            if is_lazy && let end @ Some(_) = self.end_of_match(at + taken, rest)? {
                return Step::Continue(end);
            }
            self.charge(class.len())?;
            if !self.subject.get(at + taken).is_some_and(|byte| is_in(class, *byte)) {
                break;
            }
            taken += 1;
        }
        for kept in (least..=taken).rev().take_while(|_| !is_lazy) {
            if let end @ Some(_) = self.end_of_match(at + kept, rest)? {
                return Step::Continue(end);
            }
        }
        Step::Continue(None)
    }
}

/// The character class that a pattern begins with, and what follows it.
fn split_class(pattern: &[u8]) -> Step<(&[u8], &[u8])> {
    let width = |at: usize| if pattern.get(at) == Some(&b'%') { 2 } else { 1 };
    let mut length = width(0);
    if pattern.first() == Some(&b'[') {
        length += usize::from(pattern.get(1) == Some(&b'^'));
        // The first member may be a `]`.
        length += width(length);
        while pattern.get(length).is_some_and(|byte| *byte != b']') {
            length += width(length);
        }
        length += 1;
    }
    pattern.split_at_checked(length).map_or(Step::Break(()), Step::Continue)
}

fn is_in(class: &[u8], byte: u8) -> bool {
    match class {
        [b'.'] => true,
        [b'%', letter] => is_of_kind(*letter, byte),
        [b'[', b'^', members @ .., b']'] => !is_member(members, byte),
        [b'[', members @ .., b']'] => is_member(members, byte),
        literal => literal == [byte],
    }
}

fn is_member(mut members: &[u8], byte: u8) -> bool {
    loop {
        let is_it;
        (is_it, members) = match members {
            [] => return false,
            [b'%', letter, rest @ ..] => (is_of_kind(*letter, byte), rest),
            [low, b'-', high, rest @ ..] => ((*low..=*high).contains(&byte), rest),
            [literal, rest @ ..] => (*literal == byte, rest),
        };
        if is_it {
            return true;
        }
    }
}

/// `%a` and its like; a capital letter means the opposite.
fn is_of_kind(letter: u8, byte: u8) -> bool {
    let is_it = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b'\t'..=b'\r' | b' '),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return letter == byte,
    };
    is_it != letter.is_ascii_uppercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A rehearsal that went another way than Lua would charge for another search.
    #[test]
    fn matches_end_where_those_of_lua_end() {
        const ITEMS: [&str; 18] =
            ["a", ".", "%d", "%S", "[^a]", "[]0-9%-]", "*", "+", "-", "?", "(", ")", "(.)", "%1", "%b()", "%f[%a]", "$", "["];
        let lua = Lua::new();
        let find: mlua::Function = lua
            .load("return function(text, pattern) local ok, _, last = pcall(string.find, text, '^' .. pattern) return ok, last end")
            .eval()
            .expect("it compiles");
        let mut matched = 0;
        for number in 0..ITEMS.len().pow(4) {
            let pattern: String = (0..4).map(|place| ITEMS[number / ITEMS.len().pow(place) % ITEMS.len()]).collect();
            let subject = ["aa1-]a", "(a(1))a", "", "11 aa", "a"][number % 5];
            let (true, end): (bool, Option<usize>) = find.call((subject, &*pattern)).expect("errors are caught") else { continue };
            let mut search = Search {
                subject: subject.as_bytes(),
                captures: Vec::new(),
                replacement_bytes: 0,
                copies: 0,
                steps: 0,
                steps_max: u64::MAX,
            };
            assert_eq!(search.end_of_match(0, pattern.as_bytes()), Step::Continue(end), "{pattern:?} in {subject:?}");
            matched += usize::from(end.is_some());
        }
        assert!(matched > 1_000, "only {matched} patterns matched");
    }
}
