//! The lines with which DuckDB, PyIceberg and Spark read a table. Words in capitals stand for the user's credentials.

use chronik_node::CredentialKind;
use chronik_node::tables::catalog::NAMESPACE;
use serde_json::{Value, json};

use crate::api::Request;

const ICEBERG_VERSION: &str = "1.12.0";

/// The facts on which the lines depend.
pub(super) struct Readers<'a> {
    /// It has only letters, digits, `.`, `_` and `-`.
    topic: &'a str,
    catalog_url: String,
    login: Option<CredentialKind>,
    store: Store<'a>,
}

#[derive(Clone, Copy)]
enum Store<'a> {
    Directory,
    S3 { endpoint: Option<&'a str>, region: Option<&'a str> },
    Google,
    Azure,
}

impl<'a> Readers<'a> {
    /// Uses the address and the kind of login with which the caller has come.
    pub(super) fn of(request: &'a Request, topic: &'a str) -> Readers<'a> {
        let store = request.gateway().config().tables.store.as_ref().map_or(Store::Directory, |config| {
            match config.location.to_string().split(':').next() {
                Some("file") => Store::Directory,
                Some("s3") => {
                    // Without a region, readers would ask AWS for that of a bucket that is not there.
                    let endpoint = config.endpoint.as_deref();
                    Store::S3 { endpoint, region: config.region.as_deref().or(endpoint.and(Some("us-east-1"))) }
                }
                Some("gs") => Store::Google,
                _ => Store::Azure,
            }
        });
        let login = request.admission.identity.as_ref().map(|identity| identity.kind);
        Readers { topic, catalog_url: format!("{}/iceberg", request.admission.origin), login, store }
    }

    pub(super) fn to_json(&self) -> Value {
        let all = [("DuckDB", self.duckdb()), ("PyIceberg", self.pyiceberg()), ("Spark", self.spark())];
        all.iter().map(|(name, text)| json!({ "name": name, "text": text })).collect()
    }

    fn duckdb(&self) -> String {
        let login = match self.login {
            None => "AUTHORIZATION_TYPE 'none'",
            Some(CredentialKind::Token) => "TOKEN 'YOUR_TOKEN'",
            Some(_) => {
                "AUTHORIZATION_TYPE 'none',\n  \
                 EXTRA_HTTP_HEADERS MAP {'Authorization': 'Basic ' || base64(encode('YOUR_USER:YOUR_PASSWORD'))}"
            }
        };
        let (secret, delegation) = match self.duckdb_secret() {
            Some(options) => (format!("CREATE SECRET ({options});\n"), ", ACCESS_DELEGATION_MODE 'none'"),
            None => (String::new(), ""),
        };
        let (url, topic) = (sql(&self.catalog_url), self.topic);
        format!(
            "{secret}ATTACH '' AS chronik (TYPE iceberg, ENDPOINT {url}{delegation}, {login});\n\
             SELECT * FROM chronik.{NAMESPACE}.\"{topic}\" LIMIT 10;"
        )
    }

    fn duckdb_secret(&self) -> Option<String> {
        const KEYS: &str = "KEY_ID 'YOUR_KEY_ID', SECRET 'YOUR_SECRET_KEY'";
        match self.store {
            Store::Directory => None,
            Store::Google => Some(format!("TYPE gcs, {KEYS}")),
            Store::Azure => Some("TYPE azure, CONNECTION_STRING 'YOUR_CONNECTION_STRING'".to_owned()),
            Store::S3 { endpoint, region } => {
                let mut options = format!("TYPE s3, {KEYS}");
                options.extend(region.map(|region| format!(", REGION {}", sql(region))));
                if let Some((scheme, host)) = endpoint.and_then(|url| url.trim_end_matches('/').split_once("://")) {
                    options += &format!(", ENDPOINT {}, URL_STYLE 'path', USE_SSL {}", sql(host), scheme == "https");
                }
                Some(options)
            }
        }
    }

    /// A string of JSON is also one of Python.
    fn pyiceberg(&self) -> String {
        let mut arguments = format!("uri={}", json!(self.catalog_url));
        arguments += match self.login {
            None => "",
            Some(CredentialKind::Token) => r#", token="YOUR_TOKEN""#,
            Some(_) => r#", auth={"type": "basic", "basic": {"username": "YOUR_USER", "password": "YOUR_PASSWORD"}}"#,
        };
        if let Store::S3 { endpoint, region } = self.store {
            let given = [("s3.endpoint", endpoint), ("s3.region", region)];
            let pairs: Vec<(&str, &str)> = given.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
            arguments.extend((!pairs.is_empty()).then(|| format!(", **{}", Value::from_iter(pairs))));
        }
        format!(
            "from pyiceberg.catalog import load_catalog\n\
             catalog = load_catalog(\"chronik\", {arguments})\n\
             print(catalog.load_table((\"{NAMESPACE}\", \"{}\")).scan(limit=10).to_arrow())",
            self.topic
        )
    }

    fn spark(&self) -> String {
        let bundle = match self.store {
            Store::Directory => None,
            Store::S3 { .. } => Some("aws-bundle"),
            Store::Google => Some("gcp-bundle"),
            Store::Azure => Some("azure-bundle"),
        };
        let packages = std::iter::once("spark-runtime-4.0_2.13").chain(bundle);
        let packages =
            Vec::from_iter(packages.map(|name| format!("org.apache.iceberg:iceberg-{name}:{ICEBERG_VERSION}")));
        let mut lines = vec![
            format!("spark-sql --packages {}", packages.join(",")),
            "--conf spark.sql.catalog.chronik=org.apache.iceberg.spark.SparkCatalog".to_owned(),
        ];
        for (name, value) in self.java_properties() {
            lines.push(format!("--conf spark.sql.catalog.chronik.{name}={}", shell(value)));
        }
        lines.push(format!("-e 'SELECT * FROM chronik.{NAMESPACE}.`{}` LIMIT 10'", self.topic));
        lines.join(" \\\n  ")
    }

    fn java_properties(&self) -> Vec<(&str, &str)> {
        let mut properties = vec![("type", "rest"), ("uri", self.catalog_url.as_str())];
        match self.login {
            None => {}
            Some(CredentialKind::Token) => properties.push(("token", "YOUR_TOKEN")),
            Some(_) => properties.extend([
                ("rest.auth.type", "basic"),
                ("rest.auth.basic.username", "YOUR_USER"),
                ("rest.auth.basic.password", "YOUR_PASSWORD"),
            ]),
        }
        if let Store::S3 { endpoint, region } = self.store {
            properties.extend(region.map(|region| ("client.region", region)));
            if let Some(url) = endpoint {
                properties.extend([("s3.endpoint", url), ("s3.path-style-access", "true")]);
            }
        }
        properties
    }
}

fn sql(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn shell(text: &str) -> String {
    let is_plain = text.chars().all(|letter| letter.is_ascii_alphanumeric() || ":/._-".contains(letter));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_stays_text_in_each_language() {
        let catalog_url = r#"http://a/'"$b"#.to_owned();
        let readers = Readers { topic: "t", catalog_url, login: None, store: Store::Directory };
        assert!(readers.duckdb().contains(r#"ENDPOINT 'http://a/''"$b',"#));
        assert!(readers.pyiceberg().contains(r#"uri="http://a/'\"$b")"#));
        assert!(readers.spark().contains(r#"uri='http://a/'\''"$b' "#));
    }
}
