//! A value of a request with its path, so that each error can name its position.

use serde_json::Value;

use super::error::Error;
use crate::query::clause::Refusal;

#[derive(Clone)]
pub(super) struct Node<'a> {
    pub(super) value: &'a Value,
    path: String,
}

impl<'a> Node<'a> {
    pub(super) fn root(value: &'a Value) -> Self {
        Self { value, path: String::new() }
    }

    pub(super) fn error(&self, message: impl AsRef<str>) -> Error {
        Error::parsing(format!("[{}] {}", if self.path.is_empty() { "body" } else { &self.path }, message.as_ref()))
    }

    pub(super) fn refused<T>(&self, result: Result<T, Refusal>) -> Result<T, Error> {
        result.map_err(|refusal| self.error(refusal.message))
    }

    /// Returns a member that is present and not null.
    pub(super) fn get(&self, key: &str) -> Option<Self> {
        self.value.get(key).filter(|value| !value.is_null()).map(|value| self.child(key, value))
    }

    pub(super) fn required(&self, key: &str) -> Result<Self, Error> {
        self.get(key).ok_or_else(|| self.error(format!("needs [{key}]")))
    }

    /// Reads a member, if it is present.
    pub(super) fn read<T>(&self, key: &str, read: impl FnOnce(&Self) -> Result<T, Error>) -> Result<Option<T>, Error> {
        self.get(key).as_ref().map(read).transpose()
    }

    pub(super) fn members(&self) -> Result<Vec<(&'a str, Self)>, Error> {
        let object = self.value.as_object().ok_or_else(|| self.error("must be an object"))?;
        Ok(object.iter().map(|(key, value)| (key.as_str(), self.child(key, value))).collect())
    }

    /// Returns the one member whose key is not among `others`.
    pub(super) fn only_member(&self, others: &[&str]) -> Result<(&'a str, Self), Error> {
        let mut members = self.members()?;
        members.retain(|(key, _)| !others.contains(key));
        let count = members.len();
        members.pop().filter(|_| count == 1).ok_or_else(|| self.error(format!("must have one key, and has {count}")))
    }

    /// Refuses every key but these. `ignored` are keys that change no hit; each has space-separated names.
    pub(super) fn check_keys(&self, supported: &str, ignored: &str) -> Result<(), Error> {
        let is_known = |key: &str| supported.split(' ').chain(ignored.split(' ')).any(|known| known == key);
        match self.members()?.into_iter().find(|(key, node)| !is_known(key) && !node.value.is_null()) {
            Some((_, node)) => {
                Err(node.error(format!("is not supported; the keys here are: {}", supported.replace(' ', ", "))))
            }
            None => Ok(()),
        }
    }

    /// Refuses a member unless it has one of the values with which it changes nothing.
    pub(super) fn check_neutral(&self, key: &str, neutral: &[&str]) -> Result<(), Error> {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_lowercase);
        match self.get(key).filter(|node| !neutral.contains(&text(node.value).as_str())) {
            Some(node) => Err(node.error(format!("is not supported, except as {}", neutral[0]))),
            None => Ok(()),
        }
    }

    /// Returns the elements of an array, or else the value itself.
    pub(super) fn elements(&self) -> Vec<Self> {
        let element = |(index, value)| Self { value, path: format!("{}[{index}]", self.path) };
        self.value
            .as_array()
            .map_or_else(|| vec![self.clone()], |array| array.iter().enumerate().map(element).collect())
    }

    /// Returns a string, a number or a boolean as text.
    pub(super) fn text(&self) -> Result<String, Error> {
        match self.value {
            Value::String(text) => Ok(text.clone()),
            Value::Number(_) | Value::Bool(_) => Ok(self.value.to_string()),
            _ => Err(self.error("must be a string, a number or a boolean")),
        }
    }

    pub(super) fn texts(&self) -> Result<Vec<String>, Error> {
        self.elements().iter().map(Self::text).collect()
    }

    pub(super) fn count(&self) -> Result<usize, Error> {
        self.text()?.parse().map_err(|_| self.error("must be a whole number, at least 0"))
    }

    pub(super) fn boolean(&self) -> Result<bool, Error> {
        self.choice("true", "false")
    }

    /// Returns whether the value is `yes`, apart from case.
    pub(super) fn choice(&self, yes: &str, no: &str) -> Result<bool, Error> {
        match self.text()?.to_lowercase() {
            text if text == yes || text == no => Ok(text == yes),
            _ => Err(self.error(format!("must be {yes} or {no}"))),
        }
    }

    fn child(&self, key: &str, value: &'a Value) -> Self {
        Self { value, path: if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) } }
    }
}
