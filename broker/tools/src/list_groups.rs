//! `kafka-groups`: lists the groups of all types (Java: `GroupsCommand`).

use broker_common::flags::{Table, flag, options, takes_value};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::listing::list_all_groups;
use kafka_record_tools::shared::options::{
    ALWAYS, BOOTSTRAP_SERVER, COMMAND_CONFIG, Parser, connect, run_tool,
};
use proto::kafka::messages::list_groups::ListedGroup;

const ABOUT: &str = "This tool helps to list groups of all types.";

/// The types as Apache's tool prints them.
const TYPES: [&str; 4] = ["Classic", "Consumer", "Share", "Streams"];
const MIN_COLUMN_WIDTH: usize = 20;

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER.needed_with(ALWAYS),
        command_config: Option<String> = COMMAND_CONFIG,
        list: bool = flag("List the groups"),
        group_type: Option<String> = takes_value("TYPE", "Only groups of this type: classic, consumer, share or streams"),
        protocol: Option<String> = takes_value("PROTOCOL", "Only groups with this type of protocol, such as connect"),
        consumer: bool = flag("Only groups of consumers, of any type"),
        share: bool = flag("Only share groups"),
        streams: bool = flag("Only streams groups"),
    }
}

impl Options {
    fn check(&self) -> Result<(), Failure> {
        if !self.list {
            return Err(Failure::new("Command must include exactly one action: --list."));
        }
        if self.group_type.as_deref().is_some_and(|text| find_type(text).is_none()) {
            return Err(Failure::new("--group-type must be a valid group type."));
        }

        // Only the last two may be combined.
        let filters = ["consumer", "share", "streams", "group-type", "protocol"];
        let given: Vec<_> = filters.into_iter().filter(|name| self.is_given(name)).collect();
        match given[..] {
            [one, other, ..] if one != "group-type" => {
                Err(Failure(format!("Option \"[{one}]\" can't be used with option \"[{other}]\"")))
            }
            _ => Ok(()),
        }
    }

    fn selects(&self, group: &ListedGroup) -> bool {
        let has_type = |name: &str| group.group_type.eq_ignore_ascii_case(name);
        let protocol = &*group.protocol_type;
        if self.consumer {
            // A group that only stores offsets has no protocol.
            return has_type("consumer") || ["consumer", ""].contains(&protocol);
        }
        if self.share {
            return has_type("share");
        }
        if self.streams {
            return has_type("streams");
        }
        self.group_type.as_deref().is_none_or(has_type)
            && self.protocol.as_deref().is_none_or(|wanted| wanted == protocol)
    }
}

fn find_type(text: &str) -> Option<&'static str> {
    TYPES.into_iter().find(|name| name.eq_ignore_ascii_case(text))
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::JoptSimple, ABOUT, args, async |options: Options| {
        options.check()?;
        if let Err(failure) = list(&options).await {
            println!("Error while executing groups command : {failure}");
            return Ok(1);
        }
        Ok(0)
    })
    .await
}

async fn list(options: &Options) -> Result<(), Failure> {
    let servers = options.bootstrap_server.as_deref();
    let cluster = connect(servers, options.command_config.as_deref()).await?;
    let groups = list_all_groups(&cluster, &[], &[]).await?;

    let mut rows = Vec::new();
    for group in groups.iter().filter(|group| options.selects(group)) {
        let kind = find_type(&group.group_type).unwrap_or(&group.group_type);
        rows.push([&*group.group_id, kind, &*group.protocol_type]);
    }

    let lengths = rows.iter().flatten().map(|cell| cell.chars().count());
    let width = lengths.fold(MIN_COLUMN_WIDTH, usize::max);
    println!("{:width$} {:width$} {:width$}", "GROUP", "TYPE", "PROTOCOL");
    for [group, kind, protocol] in rows {
        println!("{group:width$} {kind:width$} {protocol:width$} ");
    }
    Ok(())
}
