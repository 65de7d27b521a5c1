//! Numbers as Redis reads and writes them.

/// An integer in Redis's strict form: no spaces, no plus sign, no leading zeros.
pub fn parse_integer(text: &[u8]) -> Option<i64> {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    let is_canonical = match digits {
        [] => false,
        [b'0'] => text.len() == 1,
        [first, rest @ ..] => (b'1'..=b'9').contains(first) && rest.iter().all(u8::is_ascii_digit),
    };
    if is_canonical { std::str::from_utf8(text).ok()?.parse().ok() } else { None }
}

/// The shortest text that reads back as the same number, in the notation of Redis 7.2: integers without a fraction, and an exponent where digits would
/// be mostly zeros.
pub fn format_float(number: f64) -> String {
    if !number.is_finite() {
        return if number > 0.0 { "inf" } else { "-inf" }.to_owned();
    }
    if number.fract() == 0.0 && number.abs() < (1_u64 << 62) as f64 {
        return (number as i64).to_string();
    }
    let scientific = format!("{:e}", number.abs());
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let (digits, exponent): (String, i32) = (mantissa.replace('.', ""), exponent.parse().unwrap_or(0));
    let sign = if number < 0.0 { "-" } else { "" };
    // How far the last digit lies behind the point.
    let behind = digits.len() as i32 - 1 - exponent;
    if behind > 0 && (behind < 7 || exponent.abs() < 4) {
        let text = format!("{digits:0>width$}", width = behind as usize + 1);
        let (whole, fraction) = text.split_at(text.len() - behind as usize);
        return format!("{sign}{whole}.{fraction}");
    }
    if behind <= 0 && exponent < digits.len() as i32 + 7 {
        return format!("{sign}{digits}{:0<width$}", "", width = behind.unsigned_abs() as usize);
    }
    let (first, rest) = digits.split_at(1);
    let point = if rest.is_empty() { "" } else { "." };
    format!("{sign}{first}{point}{rest}e{exponent:+}")
}

/// All of the first 17 decimals of a number, but for zeros at the end.
pub fn format_decimal(number: f64) -> String {
    let text = format!("{number:.17}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// A number as sorted sets take it: also `inf` and `-inf`, in any case, but neither `nan` nor what is too large or too small for 64 bits.
pub fn parse_float(text: &[u8]) -> Option<f64> {
    let Ok(number) = std::str::from_utf8(text).ok()?.parse::<f64>() else { return parse_hexadecimal(text) };
    let says = |digits: std::ops::RangeInclusive<u8>| {
        text.iter().take_while(|byte| !byte.eq_ignore_ascii_case(&b'e')).any(|byte| digits.contains(byte))
    };
    let is_out_of_range = number.is_infinite() && says(b'0'..=b'9') || number == 0.0 && says(b'1'..=b'9');
    (!number.is_nan() && !is_out_of_range).then_some(number)
}

/// A whole number such as `-0x1f`, which Redis reads since C's `strtod` does.
fn parse_hexadecimal(text: &[u8]) -> Option<f64> {
    let (sign, rest) = text.strip_prefix(b"-").map_or((1.0, text.strip_prefix(b"+").unwrap_or(text)), |rest| (-1.0, rest));
    let [b'0', b'x' | b'X', digits @ ..] = rest else { return None };
    let digits = std::str::from_utf8(digits).ok().filter(|digits| !digits.starts_with('+'))?;
    Some(sign * u128::from_str_radix(digits, 16).ok()? as f64)
}

/// An integer as text, on the stack.
pub struct Digits {
    bytes: [u8; Digits::LONGEST],
    start: usize,
}

impl Digits {
    /// A sign and nineteen digits.
    const LONGEST: usize = 20;

    /// The text of a number.
    pub fn of(number: i64) -> Digits {
        let mut digits = Digits { bytes: [0; Digits::LONGEST], start: Digits::LONGEST };
        let mut rest = number.unsigned_abs();
        loop {
            digits.push((rest % 10) as u8 + b'0');
            rest /= 10;
            if rest == 0 {
                break;
            }
        }
        if number < 0 {
            digits.push(b'-');
        }
        digits
    }

    fn push(&mut self, byte: u8) {
        self.start -= 1;
        self.bytes[self.start] = byte;
    }

    /// The text.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes[self.start..]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_read_in_the_strict_form_only() {
        for (text, number) in
            [("0", Some(0)), ("-1", Some(-1)), ("9223372036854775807", Some(i64::MAX)), ("-9223372036854775808", Some(i64::MIN))]
        {
            assert_eq!(parse_integer(text.as_bytes()), number, "{text:?}");
        }
        for text in ["", "-", "-0", "01", "+1", " 1", "1 ", "1.0", "9223372036854775808"] {
            assert_eq!(parse_integer(text.as_bytes()), None, "{text:?}");
        }
    }

    #[test]
    fn digits_are_those_of_the_standard_library() {
        for number in [0, 7, -7, 10, 1_234_567_890, i64::MAX, i64::MIN] {
            assert_eq!(Digits::of(number).as_bytes(), number.to_string().as_bytes());
        }
    }
}
