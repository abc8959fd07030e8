//! Characters that word processors, web pages and input methods put in the place of ASCII ones.

/// One that was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LookAlike {
    /// With its number: `a no-break space (U+00A0)`.
    pub(crate) name: String,
    /// What to do about it.
    pub(crate) fix: String,
}

/// The ASCII character that this one takes the place of, if there is one.
pub(crate) fn of(letter: char) -> Option<LookAlike> {
    let (kind, instead) = match letter {
        '\u{A0}' | '\u{2007}' | '\u{202F}' => ("a no-break space", "a space".to_owned()),
        '\u{200B}'..='\u{200F}' | '\u{2060}' | '\u{FEFF}' => ("an invisible character", String::new()),
        '\u{201C}'..='\u{201F}' | '\u{AB}' | '\u{BB}' | '\u{2033}' => ("a typographic quote", "\"".to_owned()),
        '\u{2018}'..='\u{201B}' | '\u{2032}' => ("a typographic quote", "'".to_owned()),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", "-".to_owned()),
        '\u{3000}' => ("a full-width space", "a space".to_owned()),
        '\u{FF01}'..='\u{FF5E}' => {
            let plain = char::from_u32(u32::from(letter) - 0xFEE0).unwrap_or(letter);
            ("a full-width character", plain.to_string())
        }
        _ => return None,
    };
    let fix = if instead.is_empty() { "remove it".to_owned() } else { format!("replace it with {instead}") };
    Some(LookAlike { name: format!("{kind} (U+{:04X})", u32::from(letter)), fix })
}

/// The first one in `text`.
pub(crate) fn first_in(text: &str) -> Option<LookAlike> {
    text.chars().find_map(of)
}
