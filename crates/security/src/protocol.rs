//! Kafka's security protocols.

/// The protocol of a listener. The discriminant is Kafka's number for it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Protocol {
    /// Neither encryption nor authentication.
    #[default]
    Plaintext = 0,
    /// TLS. A client certificate can name the principal.
    Ssl = 1,
    /// A SASL login without encryption.
    SaslPlaintext = 2,
    /// A SASL login inside TLS.
    SaslSsl = 3,
}

impl Protocol {
    /// Kafka's names, in the order of the numbers.
    pub const NAMES: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

    /// Ignores case, as Kafka does.
    pub fn from_name(name: &str) -> Option<Protocol> {
        let all = [Protocol::Plaintext, Protocol::Ssl, Protocol::SaslPlaintext, Protocol::SaslSsl];
        all.into_iter().find(|protocol| protocol.name().eq_ignore_ascii_case(name))
    }

    /// Returns the value of `security.protocol`.
    pub fn name(self) -> &'static str {
        Protocol::NAMES[self as usize]
    }

    /// Tells whether a connection starts with a TLS handshake.
    pub fn has_tls(self) -> bool {
        matches!(self, Protocol::Ssl | Protocol::SaslSsl)
    }

    /// Tells whether a client has to log in by SASL.
    pub fn has_sasl(self) -> bool {
        matches!(self, Protocol::SaslPlaintext | Protocol::SaslSsl)
    }
}
