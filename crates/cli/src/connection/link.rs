//! The connection to the source of a link, from the link's `bootstrap` and `client_config`.

use chronik_client::Settings;
use chronik_config::Problem;
use chronik_runtime::config::links::LinkConfig;

use super::{Properties, security, settings, spelling};

/// The `client.id` that the source sees, unless `client_config` sets another.
const CLIENT_ID: &str = "chronik-link";

/// Returns the settings of a connection to the source of `link`. Reads its `client_config`, and the files named there.
///
/// # Errors
/// The problems of those files, each with the name of the link.
pub(crate) fn source_settings(link: &LinkConfig) -> Result<Settings, Vec<Problem>> {
    let properties = Properties::read(link.client_config.as_deref(), &[]).map_err(|found| of_link(link, found))?;
    let mut settings = settings::of(&properties).map_err(|found| of_link(link, found))?;
    settings.bootstrap_servers.clone_from(&link.bootstrap);
    properties.value("client.id").unwrap_or(CLIENT_ID).clone_into(&mut settings.client_id);
    Ok(settings)
}

/// Returns the warnings about the `client_config` of `link`, such as misspelled properties and exposed secrets.
pub(crate) fn source_warnings(link: &LinkConfig) -> Vec<Problem> {
    let file = link.client_config.as_deref();
    // `source_settings` reports a file that cannot be read.
    let Ok(properties) = Properties::read(file, &[]) else { return Vec::new() };
    let mut warnings = security::warnings(&properties, file);
    warnings.extend(spelling::warnings(&properties));
    warnings.extend(spelling::empty_file(&properties, file));
    of_link(link, warnings)
}

fn of_link(link: &LinkConfig, mut problems: Vec<Problem>) -> Vec<Problem> {
    for problem in &mut problems {
        problem.what = format!("`client_config` of link `{}`: {}", link.name, problem.what);
    }
    problems
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn link() -> LinkConfig {
        let text = "[cluster.datacenters]\nlocal = \"west\"\nremotes = [\"east\"]\nreplication_mode = \"async\"\n\
                    links.east.bootstrap = [\"east1:9092\"]\n";
        chronik_config::check_text(text).node.links.remove(0)
    }

    #[test]
    fn the_link_gives_the_brokers_and_its_file_the_rest() {
        let settings = source_settings(&link()).expect("no file is needed");
        assert_eq!((settings.bootstrap_servers, settings.client_id.as_str()), (link().bootstrap, "chronik-link"));

        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, "bootstrap.servers=other:1\nclient.id=west\nrequest.timeout.ms=1500\n").expect("writes");
        let settings = source_settings(&LinkConfig { client_config: Some(file.path().into()), ..link() });
        let settings = settings.expect("the file is valid");
        assert_eq!((settings.bootstrap_servers, settings.client_id.as_str()), (link().bootstrap, "west"));
        assert_eq!(settings.request_timeout, Duration::from_millis(1500));
    }

    #[test]
    fn problems_of_the_file_name_the_link() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("east.properties");
        let link = LinkConfig { client_config: Some(file.clone()), ..link() };
        let error = || source_settings(&link).expect_err("refused")[0].to_string();
        assert!(error().contains("link `east`: cannot read the client properties"), "{}", error());

        std::fs::write(&file, "security.protocol=PLAINTXT\n").expect("writes");
        assert!(error().contains("link `east`") && error().contains("did you mean `PLAINTEXT`?"), "{}", error());

        std::fs::write(&file, "sasl.mechanism=PLAIN\n").expect("writes");
        let warnings = source_warnings(&link);
        assert!(warnings.iter().any(|it| it.what.contains("link `east`: ssl.* and sasl.*")), "{warnings:?}");
    }
}
