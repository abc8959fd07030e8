//! Splits ASN.1 into its elements and keeps their exact bytes, which signatures and checksums cover.

pub(super) const INTEGER: u8 = 0x02;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OID: u8 = 0x06;
pub(super) const SEQUENCE: u8 = 0x30;
const CONSTRUCTED: u8 = 0x20;
const DEPTH_MAX: usize = 24;

/// One element. Its length may be indefinite, as in the key stores of Bouncy Castle and Firefox.
#[derive(Clone, Copy)]
pub(super) struct Element<'a> {
    pub(super) tag: u8,
    pub(super) contents: &'a [u8],
    /// With the tag and the length.
    pub(super) raw: &'a [u8],
}

impl<'a> Element<'a> {
    /// Returns the element at the start of `bytes`.
    pub(super) fn first(bytes: &'a [u8]) -> Option<Element<'a>> {
        Element::at_depth(bytes, 0)
    }

    pub(super) fn children(self) -> Option<Vec<Element<'a>>> {
        let (mut children, mut rest) = (Vec::new(), (self.tag & CONSTRUCTED != 0).then_some(self.contents)?);
        while !rest.is_empty() {
            let child = Element::first(rest)?;
            rest = &rest[child.raw.len()..];
            children.push(child);
        }
        Some(children)
    }

    /// Returns the first `N` children.
    pub(super) fn fields<const N: usize>(self) -> Option<[Element<'a>; N]> {
        self.children()?.first_chunk().copied()
    }

    /// Returns the bytes of a string, which may be stored in pieces.
    pub(super) fn octets(self) -> Option<Vec<u8>> {
        match self.tag & CONSTRUCTED {
            0 => Some(self.contents.to_vec()),
            _ => Some(self.children()?.iter().flat_map(|piece| piece.contents).copied().collect()),
        }
    }

    pub(super) fn number(self) -> Option<u32> {
        let digits = (self.tag == INTEGER).then_some(self.contents)?;
        digits.iter().try_fold(0u32, |number, digit| Some(number.checked_mul(256)? + u32::from(*digit)))
    }

    /// Returns an object identifier with dots, and an empty text for another element.
    pub(super) fn oid(self) -> String {
        let oid = x509_parser::asn1_rs::Oid::new(self.contents.into());
        if self.tag == OID && !self.contents.is_empty() { oid.to_id_string() } else { String::new() }
    }

    fn at_depth(bytes: &'a [u8], depth: usize) -> Option<Element<'a>> {
        let (&[tag, first], rest) = bytes.split_first_chunk().filter(|_| depth < DEPTH_MAX)?;
        let (start, length, trailer) = match first {
            0..=0x7f => (2, usize::from(first), 0),
            0x80 => {
                let mut length = 0;
                while !rest[length..].starts_with(&[0, 0]) {
                    length += Element::at_depth(&rest[length..], depth + 1)?.raw.len();
                }
                (2, length, 2)
            }
            0x81..=0x84 => {
                let digits = rest.get(..usize::from(first - 0x80))?;
                (2 + digits.len(), digits.iter().fold(0, |length, digit| length << 8 | usize::from(*digit)), 0)
            }
            _ => return None,
        };
        let raw = bytes.get(..start + length + trailer)?;
        Some(Element { tag, contents: &raw[start..start + length], raw })
    }
}

/// Returns the DER element with these contents.
pub(super) fn encode(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let contents = parts.concat();
    let digits = contents.len().to_be_bytes();
    let digits = &digits[contents.len().leading_zeros() as usize / 8..];
    match contents.len() {
        length @ 0..=0x7f => [&[tag, length as u8], &contents[..]].concat(),
        _ => [&[tag, 0x80 + digits.len() as u8], digits, &contents].concat(),
    }
}
