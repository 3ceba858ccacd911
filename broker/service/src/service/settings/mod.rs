//! The settings in force: those of this broker, of each topic and of each group.
//!
//! | file | what |
//! | --- | --- |
//! | `live` | [`LiveSettings`]: the values, which dynamic changes replace |
//! | `stored_settings` | which settings in ZooKeeper are unknown, and which logs have to get new ones |
//! | `group_support` | the settings of groups, and the group protocols of the registered brokers |

mod group_support;
mod live;
pub mod stored_settings;

pub use live::LiveSettings;
