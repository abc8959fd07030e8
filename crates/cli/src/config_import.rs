//! `config import`: prints Kafka's configuration as TOML, and saves its secrets in files.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use chronik_config::{Code, Imported, Problem, process_variables};
use clap::Args;

use crate::connection::Failure;
use crate::exit::Exit;
use crate::files::{self, Mode};
use crate::print;

#[derive(Debug, Args)]
pub(crate) struct ImportArguments {
    /// Kafka's server.properties, or a file of KAFKA_* variables [default: only the environment]
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// Save passwords and keys as files in this directory; they are never printed
    #[arg(long, value_name = "DIR")]
    secrets_dir: Option<PathBuf>,
}

pub(crate) fn run(arguments: &ImportArguments) -> Exit {
    let directory = PathBuf::from(files::absolute(arguments.secrets_dir.as_deref().unwrap_or(Path::new("secrets"))));
    let imported = match chronik_config::import(arguments.file.as_deref(), &process_variables(), &directory) {
        Ok(imported) => imported,
        Err(problems) => {
            print::problems(&problems);
            return Exit::Configuration;
        }
    };
    print::problems(&imported.warnings);
    match write(&imported, &directory, arguments.secrets_dir.is_some()) {
        Ok(()) => Exit::Done,
        Err(failure) => {
            print::problems(&[*failure.problem]);
            failure.exit
        }
    }
}

fn write(imported: &Imported, directory: &Path, saves_secrets: bool) -> Result<(), Failure> {
    if saves_secrets {
        imported.secrets.keys().try_for_each(|path| files::require_absent(path, "give another --secrets-dir"))?;
        let created = DirBuilder::new().recursive(true).mode(0o700).create(directory);
        created.map_err(|error| files::unwritable(directory, &error))?;
        imported.secrets.iter().try_for_each(|(path, secret)| files::write(path, secret.expose(), Mode::Private))?;
    } else if !imported.secrets.is_empty() {
        let problem =
            Problem::warning(Code::Missing, "the TOML names files for passwords and keys that were not written");
        print::problems(&[problem.fix("repeat the command with --secrets-dir secrets")]);
    }
    print::bytes_out(imported.toml.as_bytes())
        .map_err(|error| files::unwritable(Path::new("the standard output"), &error))
}
