//! The parts that the commands of `chronik-server` share: common arguments, the connection to brokers, output, errors and
//! exit codes. It contains no command, and no part of a node.
//!
//! Modules, lowest first. Each may import only from the lines before its own:
//!
//! - `arguments`, `exit`, `hangup`, `patterns`, `position`, `private`, `text`
//! - `interrupt`, `print`
//! - `connection`
//! - `broker_error`, `confirm`, `files`, `http`, `listing`, `nearest`, `outcome`, `store`
//! - `named_topics`

pub mod arguments;
pub mod broker_error;
pub mod confirm;
pub mod connection;
pub mod exit;
pub mod files;
pub mod hangup;
pub mod http;
pub mod interrupt;
pub mod listing;
pub mod named_topics;
pub mod nearest;
pub mod outcome;
pub mod patterns;
pub mod position;
pub mod print;
pub mod private;
pub mod store;
pub mod text;
