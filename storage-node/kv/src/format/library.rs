//! Libraries: code that registers functions, kept by the cluster.
//!
//! ```text
//! meta  key    ff 00 00 00000000 name
//!       value  version(1)=1 code, then for each function: name has_description(1) [description] flags(1) flag …
//!              where code, names, descriptions and flags are length(4) bytes
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// What FUNCTION LOAD keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Library {
    /// What its first line calls it.
    pub name: Bytes,
    /// All of its code.
    pub code: Bytes,
    /// What it registers.
    pub functions: Vec<LibraryFunction>,
}

/// A function of a library.
pub type LibraryFunction = strata_lua::Function;

const VERSION: u8 = 1;

impl Library {
    /// The function of a name, in any case.
    pub fn function(&self, name: &[u8]) -> Option<&LibraryFunction> {
        self.functions.iter().find(|function| function.name.eq_ignore_ascii_case(name))
    }

    /// The value of its record.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        let put = |part: &[u8], out: &mut BytesMut| {
            out.put_u32(part.len() as u32);
            out.put_slice(part);
        };
        out.put_u8(VERSION);
        put(&self.code, &mut out);
        for function in &self.functions {
            put(&function.name, &mut out);
            out.put_u8(u8::from(function.description.is_some()));
            function.description.iter().for_each(|description| put(description, &mut out));
            // A function has as many flags as there are, unless it names one again.
            let flags = &function.flags[..function.flags.len().min(usize::from(u8::MAX))];
            out.put_u8(flags.len() as u8);
            flags.iter().for_each(|flag| put(flag, &mut out));
        }
        out.freeze()
    }

    /// Reads the value of a record; `None` where it is none that this build knows.
    pub fn decode(name: Bytes, mut from: Bytes) -> Option<Library> {
        let take = |from: &mut Bytes| {
            let length = from.try_get_u32().ok()? as usize;
            (length <= from.len()).then(|| from.split_to(length))
        };
        (from.try_get_u8().ok()? == VERSION).then_some(())?;
        let code = take(&mut from)?;
        let mut functions = Vec::new();
        while from.has_remaining() {
            let name = take(&mut from)?;
            let description = match from.try_get_u8().ok()? {
                0 => None,
                1 => Some(take(&mut from)?),
                _ => return None,
            };
            let flags = (0..from.try_get_u8().ok()?).map(|_| take(&mut from)).collect::<Option<_>>()?;
            functions.push(LibraryFunction { name, description, flags });
        }
        Some(Library { name, code, functions })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_library_survives_its_encoding() {
        let function = |description: Option<&'static str>, flags: Vec<Bytes>| LibraryFunction {
            name: "f".into(),
            description: description.map(Into::into),
            flags,
        };
        let functions = vec![function(None, Vec::new()), function(Some(""), vec!["no-writes".into(), "allow-oom".into()])];
        let library = Library { name: "l".into(), code: "#!lua name=l\n".into(), functions };
        let encoded = library.encode();
        assert_eq!(Library::decode("l".into(), encoded.clone()), Some(library));
        let begins_function = |length: usize| length == 5 + 13 || length == 5 + 13 + 7;
        for length in (0..encoded.len()).filter(|length| !begins_function(*length)) {
            assert_eq!(Library::decode("l".into(), encoded.slice(..length)), None, "{length} bytes");
        }
    }
}
