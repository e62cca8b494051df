//! Whose log it is.

use serde::{Deserialize, Serialize};

use crate::definition::Definition;
use crate::proto::LogSelector;

/// The task that wrote a log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    pub node_id: String,
    pub service_id: String,
    pub service_name: String,
    pub task_id: String,
    pub task_name: String,
    /// Empty for a service without a stack.
    pub stack: String,
    pub one_off: bool,
}

impl Origin {
    /// None for a container that is not a task's.
    pub fn of(definition: &Definition) -> Option<Self> {
        let label = |name: &str| definition.spec.labels.get(name).cloned();
        let owner = definition.spec.log_owner.as_ref();
        Some(Self {
            task_id: label("com.docker.swarm.task.id")?,
            task_name: label("com.docker.swarm.task.name")?,
            node_id: label("com.docker.swarm.node.id")?,
            service_id: label("com.docker.swarm.service.id")?,
            service_name: label("com.docker.swarm.service.name")?,
            stack: owner.map(|owner| owner.stack.clone()).unwrap_or_default(),
            one_off: owner.is_some_and(|owner| owner.one_off),
        })
    }

    /// Whether the selector selects this log.
    pub fn fits(&self, selector: &LogSelector) -> bool {
        let names = [
            (&selector.service_id, &self.service_id),
            (&selector.service_name, &self.service_name),
            (&selector.task_id, &self.task_id),
        ];
        let equal = |(wanted, own): (&Option<String>, &String)| wanted.as_ref().is_none_or(|it| it == own);
        let is_named = names.iter().any(|(wanted, _)| wanted.is_some());
        (is_named || (selector.stack.is_some() && !self.one_off))
            && names.into_iter().all(equal)
            && equal((&selector.stack, &self.stack))
            && selector
                .slot
                .is_none_or(|slot| self.task_name.split('.').nth(1) == Some(&slot.to_string()))
    }
}
