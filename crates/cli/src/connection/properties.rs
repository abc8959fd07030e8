//! Kafka's properties, from a file as Java reads it and from `-X name=value`.

use std::collections::BTreeMap;
use std::path::Path;

use chronik_config::properties::{has_stray_backslash, parse, to_utf8, unescape};
use chronik_config::{Code, Place, Problem, decode_text};
use clap::ValueEnum;

use super::{Failure, spelling};
use crate::exit::Exit;

/// Properties by name. Each knows where it was given. No `Debug`, since values may be passwords.
#[derive(Clone, Default)]
pub(crate) struct Properties(BTreeMap<String, Given>);

#[derive(Clone)]
struct Given {
    value: String,
    place: Place,
    /// An earlier line of the file that gives the property another value.
    replaces: Option<Place>,
    /// Whether the line has a backslash that Java drops and librdkafka keeps.
    has_stray_backslash: bool,
}

impl Properties {
    /// Reads the file, if there is one, and lays `-X` over it.
    pub(crate) fn read(file: Option<&Path>, given: &[String]) -> Result<Properties, Vec<Problem>> {
        let mut properties = match file {
            Some(file) => Properties::of_file(file).map_err(|problem| vec![problem])?,
            None => Properties::default(),
        };
        for text in given {
            let Some((name, value)) = text.split_once('=').filter(|(name, _)| !name.trim().is_empty()) else {
                let problem = Problem::error(Code::Malformed, format!("`{}` is not a property", text.escape_debug()))
                    .at(Place::flag("-X", text))
                    .fix("write it as NAME=VALUE, e.g. -X client.id=tool");
                return Err(vec![problem]);
            };
            properties.set(spelling::canonical(name.trim()), value.trim(), Place::flag("-X", name.trim()));
        }
        Ok(properties)
    }

    /// The value of a property; none where it is missing or empty.
    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|given| given.value.as_str()).filter(|value| !value.is_empty())
    }

    /// Returns the name and value of a setting that has several names. `-X` overrides the file under any of them.
    pub(super) fn first(&self, names: &[&'static str]) -> Option<(&'static str, &str)> {
        let given = names.iter().filter_map(|name| Some((*name, self.value(name)?)));
        given.min_by_key(|(name, _)| !self.is_argument(name))
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Whether the property was given with `-X`.
    pub(super) fn is_argument(&self, name: &str) -> bool {
        self.place(name) == Some(&Place::flag("-X", name))
    }

    pub(super) fn set(&mut self, name: &str, value: &str, place: Place) {
        self.0.insert(
            name.to_owned(),
            Given { value: value.to_owned(), place, replaces: None, has_stray_backslash: false },
        );
    }

    /// Returns an earlier line of the file that gives the property another value.
    pub(super) fn replaced(&self, name: &str) -> Option<&Place> {
        self.0.get(name)?.replaces.as_ref()
    }

    pub(super) fn has_stray_backslash(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|given| given.has_stray_backslash)
    }

    /// Adds the place of a property to a problem.
    pub(super) fn at(&self, name: &str, problem: Problem) -> Problem {
        problem.at(self.place(name).cloned().unwrap_or_else(|| Place::Given(name.to_owned())))
    }

    /// The items of a property with commas between them.
    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        let items = self.value(name).unwrap_or_default().split(',').map(str::trim);
        items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }

    /// The value of an option, else that of Kafka's property.
    pub(crate) fn choice<T: ValueEnum + Clone>(&self, option: Option<T>, name: &str) -> Result<Option<T>, Failure> {
        let Some(value) = self.value(name).filter(|_| option.is_none()) else { return Ok(option) };
        T::from_str(value, true).map(Some).map_err(|_| {
            let names =
                T::value_variants().iter().filter_map(|value| Some(value.to_possible_value()?.get_name().to_owned()));
            let problem =
                Problem::error(Code::OutOfRange, format!("`{}` is not a value of {name}", value.escape_debug()))
                    .at(self.place(name).cloned().unwrap_or_else(|| Place::Given(name.to_owned())))
                    .fix(format!("write one of {}", names.collect::<Vec<_>>().join(", ")));
            Failure::new(problem, Exit::Configuration)
        })
    }

    /// Where a property was given, for an error about it.
    pub(crate) fn place(&self, name: &str) -> Option<&Place> {
        self.0.get(name).map(|given| &given.place)
    }

    fn of_file(path: &Path) -> Result<Properties, Problem> {
        let unreadable = |why: String, fix: &str| {
            let what = format!("cannot read the client properties {}", path.display());
            Problem::error(Code::Unreadable, what).why(why).fix(fix)
        };
        let bytes = std::fs::read(path).map_err(|error| unreadable(error.to_string(), "check the path"))?;
        // This still refuses UTF-16, which neither Java nor librdkafka reads.
        let text = decode_text(to_utf8(&bytes).into_bytes()).map_err(|error| unreadable(error.why, error.fix))?;
        Ok(Properties::of_text(&text, path))
    }

    pub(super) fn of_text(text: &str, path: &Path) -> Properties {
        let mut properties: BTreeMap<String, Given> = BTreeMap::new();
        for (line, written, escaped) in parse(text) {
            let place = Place::Given(format!("{}:{line}: {}", path.display(), crate::text::escaped(&written)));
            let (name, value) = (spelling::canonical(&written), unescape(&escaped).trim().to_owned());
            let earlier = properties.remove(name);
            let replaces =
                earlier.and_then(|earlier| if earlier.value == value { earlier.replaces } else { Some(earlier.place) });
            let has_stray_backslash = has_stray_backslash(&escaped);
            properties.insert(name.to_owned(), Given { value, place, replaces, has_stray_backslash });
        }
        Properties(properties)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_overrides_the_file() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("client.properties");
        std::fs::write(&file, "client.id=file\nbootstrap.servers=a:1,b:2,\n").expect("writes");
        let properties = Properties::read(Some(&file), &["client.id = flag".to_owned()]).expect("sound");
        assert_eq!(properties.value("client.id"), Some("flag"));
        assert_eq!(properties.list("bootstrap.servers"), ["a:1", "b:2"]);
        let place = properties.place("bootstrap.servers").expect("given");
        assert_eq!(*place, Place::Given(format!("{}:2: bootstrap.servers", file.display())));
        assert!(Properties::read(None, &["nothing".to_owned()]).is_err());
    }

    #[test]
    fn each_line_may_have_its_own_encoding_and_end() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, b"# Z\xFCrich\ra=caf\xE9\r\nb=caf\xC3\xA9\nc=ca\\\r  f\\u00e9").expect("writes");
        let properties = Properties::read(Some(file.path()), &[]).expect("sound");
        assert_eq!(["a", "b", "c"].map(|name| properties.value(name)), [Some("café"); 3]);
        std::fs::write(&file, b"\xFF\xFEa\0=\0b\0").expect("writes");
        assert!(Properties::read(Some(file.path()), &[]).is_err_and(|found| found[0].to_string().contains("UTF-16")));
    }
}
