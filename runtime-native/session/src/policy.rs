use crate::Session;
use crate::error::{Result, SessionError};
use crate::proto::policy::{CheckPolicyRequest, CheckPolicyResponse};

const CHECK_POLICY: &str = "/moby.buildkit.v1.sourcepolicy.policysession.PolicyVerifier/CheckPolicy";

impl Session {
    /// The decision of the client's source policy; none if it needs to know more about the source. All three are
    /// serialized messages.
    pub async fn check_policy(&self, platform: Option<Vec<u8>>, source: Vec<u8>) -> Result<Option<Vec<u8>>> {
        let what = "check the source policy";
        let request = CheckPolicyRequest {
            platform: platform.map(Into::into),
            source: source.into(),
        };
        match self.ask(what, CHECK_POLICY, request).await? {
            Ok(CheckPolicyResponse { decision }) => Ok(decision.map(Into::into)),
            Err(status) => Err(SessionError::status(what, &status)),
        }
    }
}
