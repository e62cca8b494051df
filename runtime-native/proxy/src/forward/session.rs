//! Sticky sessions.

use crate::protocol::headers::PROTO;
use crate::state::route::Route;
use hyper::header::{COOKIE, HeaderMap, HeaderValue};

/// The cookie that keeps a client with its task.
pub struct Session {
    name: String,
    pub task: Option<HeaderValue>,
    is_secure: bool,
}

impl Session {
    /// The routes of one service share a cookie.
    pub fn of(route: &Route, headers: &HeaderMap) -> Self {
        let name = format!("creel_{:.8}=", route.config.service_id);
        let cookies = headers.get(COOKIE).map_or(&[][..], HeaderValue::as_bytes);
        let mut cookies = cookies.split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
        let task =
            cookies.find_map(|cookie| HeaderValue::from_bytes(cookie.strip_prefix(name.as_bytes())?).ok());
        Self {
            name,
            task,
            is_secure: headers.get(PROTO).is_some_and(|protocol| protocol == "https"),
        }
    }

    /// None if the client has this cookie already.
    pub fn cookie_for(&self, task: &HeaderValue) -> Option<HeaderValue> {
        let id = task.to_str().ok().filter(|_| self.task.as_ref() != Some(task))?;
        let secure = if self.is_secure { "; Secure" } else { "" };
        HeaderValue::try_from(format!(
            "{}{id}; Path=/; HttpOnly; SameSite=Lax{secure}",
            self.name
        ))
        .ok()
    }
}
