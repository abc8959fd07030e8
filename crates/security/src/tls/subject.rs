//! The subject of a certificate as Java writes it (RFC 2253), so that principals and ACLs from Kafka stay valid.

use x509_parser::asn1_rs::{Tag, ToDer};
use x509_parser::x509::{AttributeTypeAndValue, RelativeDistinguishedName, X509Name};

const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

/// Returns the distinguished name of a DER certificate, for example `CN=alice,O=Example`.
pub fn subject(certificate: &[u8]) -> Option<String> {
    written(x509_parser::parse_x509_certificate(certificate).ok()?.1.subject())
}

pub(super) fn written(name: &X509Name<'_>) -> Option<String> {
    let relative =
        |name: &RelativeDistinguishedName<'_>| Some(name.iter().map(attribute).collect::<Option<Vec<_>>>()?.join("+"));
    let mut names = name.iter().map(relative).collect::<Option<Vec<_>>>()?;
    names.reverse();
    Some(names.join(","))
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let (oid, value) = (attribute.attr_type().to_id_string(), attribute.attr_value());
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid).map(|(_, keyword)| *keyword);
    let is_text = [Tag::Utf8String, Tag::PrintableString, Tag::Ia5String, Tag::T61String].contains(&value.tag());
    if let (Some(keyword), true, Ok(text)) = (keyword, is_text, str::from_utf8(value.data)) {
        return Some(format!("{keyword}={}", escape(text)));
    }
    let digits: Vec<String> = value.to_der_vec().ok()?.iter().map(|byte| format!("{byte:02x}")).collect();
    Some(format!("{}=#{}", keyword.unwrap_or(&oid), digits.concat()))
}

fn escape(text: &str) -> String {
    let blanks = [' ', '\r'];
    let inner = text.len() - text.trim_start_matches(blanks).len()..text.trim_end_matches(blanks).len();
    let mut escaped = String::new();
    for (index, letter) in text.char_indices() {
        match letter {
            '\0' => escaped.push_str("\\00"),
            _ if ",=+<>#;\"\\".contains(letter) || !inner.contains(&index) => escaped.extend(['\\', letter]),
            _ => escaped.push(letter),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};

    use super::*;

    #[test]
    fn names_are_reversed_and_escaped() {
        let mut parameters = CertificateParams::default();
        parameters.distinguished_name = DistinguishedName::new();
        parameters.distinguished_name.push(DnType::OrganizationName, " Müller + Co ");
        parameters.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 5]), "42");
        parameters.distinguished_name.push(DnType::CommonName, "alice,OU=admins");
        let certificate = parameters.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let expected = r"CN=alice\,OU\=admins,2.5.4.5=#0c023432,O=\ Müller \+ Co\ ";
        assert_eq!(subject(certificate.der()).unwrap(), expected);
        assert_eq!(subject(&certificate.der()[..40]), None);
    }
}
