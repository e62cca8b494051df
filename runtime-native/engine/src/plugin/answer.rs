//! The JSON that plugins answer with.

use serde_json::Value;

/// A part of an answer. As in Go, names of fields match in any case, and what is missing is empty.
#[derive(Clone, Debug, Default)]
pub struct Answer(pub Value);

impl Answer {
    pub fn field(&self, name: &str) -> Self {
        let mut fields = self.0.as_object().into_iter().flatten();
        let found = fields.rfind(|(key, _)| key.eq_ignore_ascii_case(name));
        Self(found.map(|(_, value)| value.clone()).unwrap_or_default())
    }

    pub fn text(&self, name: &str) -> String {
        self.field(name).0.as_str().unwrap_or_default().to_owned()
    }

    pub fn flag(&self, name: &str) -> bool {
        self.field(name).0 == true
    }

    pub fn list(&self, name: &str) -> Vec<Self> {
        match self.field(name).0 {
            Value::Array(items) => items.into_iter().map(Self).collect(),
            _ => Vec::new(),
        }
    }
}
