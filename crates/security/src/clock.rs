//! The time by which certificates and revocation lists are judged.

use x509_parser::time::ASN1Time;

/// Returns the seconds since the Unix epoch.
pub fn now() -> i64 {
    ASN1Time::now().timestamp()
}
