//! Parts that several tools use.

pub mod argparse;
pub(crate) mod closing;
pub mod configs;
pub(crate) mod consuming;
pub mod controllers;
pub mod damage;
pub mod date_format;
pub mod json_file;
pub mod listing;
pub mod options;
pub(crate) mod output;
pub(crate) mod pipe;
pub(crate) mod producing;
pub mod selection;
pub mod settings;
pub mod status;
pub mod znodes;
