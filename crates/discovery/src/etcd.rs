//! etcd, by the JSON gateway of its API v3: a node is a key `PREFIX/nodes/ADDRESS` with a lease, and the claim is the
//! key `PREFIX/founders`.

use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine};
use chronik_security::Secret;
use reqwest::Method;
use serde_json::{Value, json};

use crate::http::{Http, REGISTRATION_TTL_S, RegistryError, Request, Response};

pub(crate) struct Etcd {
    pub(crate) http: Http,
    pub(crate) prefix: String,
    pub(crate) login: Option<(String, PathBuf)>,
    pub(crate) token: Option<Secret>,
    /// The lease to which this process has attached its key.
    pub(crate) lease: Option<Value>,
}

impl Etcd {
    pub(crate) async fn register(&mut self, address: &str) -> Result<(), RegistryError> {
        let key = encode(&format!("{}/nodes/{address}", self.prefix));
        if let Some(lease) = self.lease.clone() {
            // The answer for an expired lease has no TTL. An operator may also have deleted the key.
            let renewed = self.call("/v3/lease/keepalive", json!({ "ID": lease })).await?;
            if !renewed["result"]["TTL"].is_null() && !self.values(json!({ "key": key })).await?.is_empty() {
                return Ok(());
            }
        }
        self.lease = None;
        let lease = self.call("/v3/lease/grant", json!({ "TTL": REGISTRATION_TTL_S })).await?["ID"].take();
        if lease.is_null() {
            return Err(self.http.unexpected("no lease"));
        }
        self.call("/v3/kv/put", json!({ "key": key, "value": encode(address), "lease": lease })).await?;
        self.lease = Some(lease);
        Ok(())
    }

    pub(crate) async fn nodes(&mut self) -> Result<Vec<String>, RegistryError> {
        // `0` is the character after the slash.
        let [key, end] = ["nodes/", "nodes0"].map(|name| encode(&format!("{}/{name}", self.prefix)));
        let values = self.values(json!({ "key": key, "range_end": end })).await?;
        Ok(values.into_iter().filter_map(|value| String::from_utf8(value).ok()).collect())
    }

    pub(crate) async fn read_claim(&mut self) -> Result<Option<Vec<u8>>, RegistryError> {
        Ok(self.values(json!({ "key": encode(&self.claim_key()) })).await?.pop())
    }

    pub(crate) async fn create_claim(&mut self, value: String) -> Result<bool, RegistryError> {
        let key = encode(&self.claim_key());
        let transaction = json!({
            "compare": [{ "key": key, "target": "CREATE", "result": "EQUAL", "create_revision": 0 }],
            "success": [{ "request_put": { "key": key, "value": encode(&value) } }],
        });
        Ok(self.call("/v3/kv/txn", transaction).await?["succeeded"] == true)
    }

    pub(crate) fn claim_key(&self) -> String {
        format!("{}/founders", self.prefix)
    }

    async fn values(&mut self, range: Value) -> Result<Vec<Vec<u8>>, RegistryError> {
        let answer = self.call("/v3/kv/range", range).await?;
        if answer["header"].is_null() {
            return Err(self.http.unexpected("a response of another format"));
        }
        let decode = |pair: &Value| BASE64_STANDARD.decode(pair["value"].as_str().unwrap_or_default());
        let values: Result<_, _> = answer["kvs"].as_array().into_iter().flatten().map(decode).collect();
        values.map_err(|_| self.http.unexpected("a value that is not base64"))
    }

    /// Logs in again if a request with an earlier token fails: tokens expire, and end with their server.
    async fn call(&mut self, path: &str, body: Value) -> Result<Value, RegistryError> {
        if self.token.is_some() {
            let response = self.post(path, &body).await?;
            if response.status.is_success() {
                return self.http.json(response);
            }
            self.token = None;
        }
        self.token = self.authenticate().await?;
        self.http.json(self.post(path, &body).await?)
    }

    async fn authenticate(&self) -> Result<Option<Secret>, RegistryError> {
        let Some((user, password_file)) = &self.login else { return Ok(None) };
        let login = json!({ "name": user, "password": Secret::read(password_file)?.expose() });
        let response = self.post("/v3/auth/authenticate", &login).await?;
        // The nodes can get their login before authentication is enabled.
        if String::from_utf8_lossy(&response.body).contains("authentication is not enabled") {
            return Ok(None);
        }
        let answer: Value = self.http.json(response)?;
        answer["token"].as_str().map(|token| Some(Secret::new(token))).ok_or_else(|| self.http.unexpected("no token"))
    }

    async fn post(&self, path: &str, body: &Value) -> Result<Response, RegistryError> {
        let secret = self.token.as_ref().map(|token| ("Authorization", token.expose()));
        self.http.send(Request { method: Method::POST, path, secret, body: body.to_string() }).await
    }
}

fn encode(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}
