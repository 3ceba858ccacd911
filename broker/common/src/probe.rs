//! The probe of a registered broker, which the status page and the doctor share. An open port proves nothing, because the
//! system also accepts connections for a process that hangs.

use proto::kafka::messages::describe_log_dirs::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use proto_client::kafka_client::admin::WithLogs;
use proto_client::kafka_client::{CallError, Connection};
use proto_status::findings::damage::Question;
use proto_status::findings::outlook::Outlook;

use crate::extensions::Extension;

/// A probe without an answer.
#[derive(Debug, Default)]
pub struct Silence {
    /// the reason why the handshake or the login has failed
    pub refusal: Option<String>,
}

impl From<CallError> for Silence {
    fn from(error: CallError) -> Self {
        Self { refusal: error.is_final().then(|| format!("{error}.")) }
    }
}

/// Asks a broker for its log directories. Returns `None` if the broker is too old for the request.
pub async fn probe_broker(broker: &Connection) -> Result<Option<DescribeLogDirsResponse>, Silence> {
    if broker.version_of::<DescribeLogDirsRequest>().is_err() {
        return Ok(None);
    }

    let mut questions = Outlook::question();
    Extension::Scrub.add_to(&mut questions, Question::default().to_json());
    Ok(Some(broker.describe_log_dirs(WithLogs::All, questions).await?))
}
