//! Ranges of keys, each from its first key up to the first one outside.

/// The parts of a range that lie in none of the holes, in order. Holes may overlap, and may be empty.
pub(crate) fn without<'a>(
    (from, to): (&'a [u8], &'a [u8]),
    holes: impl Iterator<Item = (&'a [u8], &'a [u8])>,
) -> Vec<(&'a [u8], &'a [u8])> {
    let mut holes: Vec<_> = holes.filter(|(begin, end)| begin < end && *begin < to).collect();
    holes.sort_unstable();
    let (mut parts, mut next) = (Vec::new(), from);
    for (begin, end) in holes {
        if next < begin {
            parts.push((next, begin));
        }
        next = next.max(end);
    }
    parts.extend((next < to).then_some((next, to)));
    parts
}

/// Scans the parts of a range one after the other, from the last one if `is_reversed`, until the visitor breaks.
pub(crate) fn scan_parts<E>(
    mut parts: Vec<(&[u8], &[u8])>,
    is_reversed: bool,
    visit: &mut crate::Visitor<'_>,
    scan: impl Fn(&[u8], &[u8], &mut crate::Visitor<'_>) -> Result<(), E>,
) -> Result<(), E> {
    if is_reversed {
        parts.reverse();
    }
    let mut flow = std::ops::ControlFlow::Continue(());
    for (from, to) in parts {
        scan(from, to, &mut |key, value| {
            flow = visit(key, value);
            flow
        })?;
        if flow.is_break() {
            break;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holes_are_cut_out_of_a_range() {
        let left = |holes: &[&'static str]| {
            let parts = without((b"c", b"x"), holes.iter().map(|hole| hole.as_bytes().split_at(1)));
            parts.into_iter().map(|(from, to)| String::from_utf8_lossy(&[from, to].concat()).into_owned()).collect::<Vec<_>>()
        };
        assert_eq!(left(&[]), ["cx"]);
        assert_eq!(left(&["ab", "yz", "mm", "pk"]), ["cx"], "outside, empty and reversed holes");
        assert_eq!(left(&["mp", "ad", "kn", "wz"]), ["dk", "pw"]);
        assert_eq!(left(&["az"]), [""; 0]);
    }
}
