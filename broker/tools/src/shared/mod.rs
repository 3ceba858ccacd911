//! Parts that several tools use.

pub(crate) mod argparse;
pub(crate) mod configs;
pub(crate) mod consuming;
pub(crate) mod controllers;
pub(crate) mod damage;
pub(crate) mod date_format;
pub(crate) mod json_file;
pub(crate) mod listing;
pub mod options;
pub(crate) mod output;
pub(crate) mod producing;
pub mod settings;
pub mod znodes;
