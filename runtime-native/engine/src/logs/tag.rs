//! Templates of the log option `tag`.

use crate::definition::Definition;
use crate::error::{EngineError, Result};
use crate::ids;

/// The node's name.
pub fn hostname() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

/// Expands the placeholders of a tag.
pub fn expand(tag: &str, definition: &Definition) -> Result<String> {
    let mut out = String::new();
    let mut rest = tag;
    let (command, host) = (definition.merged.argv().join(" "), hostname());
    while let Some((before, after)) = rest.split_once("{{") {
        let (field, after) = after
            .split_once("}}")
            .ok_or_else(|| EngineError::invalid(format!("invalid tag {tag}: a {{{{ has no }}}}")))?;
        let image = definition.image_id.trim_start_matches("sha256:");
        out.push_str(before);
        let field = field.trim();
        if let Some(label) = label(field) {
            out.push_str(definition.merged.labels.get(label).map_or("", String::as_str));
            rest = after;
            continue;
        }
        out.push_str(match field {
            ".ID" => ids::short(&definition.id),
            ".FullID" => &definition.id,
            ".Name" => &definition.name,
            ".ImageID" => ids::short(image),
            ".ImageFullID" => &definition.image_id,
            ".ImageName" => &definition.spec.image,
            ".DaemonName" => "creel",
            ".Command" => &command,
            ".Hostname" => &host,
            other => {
                let text = format!(
                    "invalid tag {tag}: there is no {other}; use .ID, .FullID, .Name, .ImageID, .ImageFullID, \
                     .ImageName, .DaemonName, .Command, .Hostname or index .ContainerLabels \"NAME\""
                );
                return Err(EngineError::invalid(text));
            }
        });
        rest = after;
    }
    out.push_str(rest);
    Ok(out)
}

/// The name of the label that `index .ContainerLabels "NAME"` stands for.
fn label(field: &str) -> Option<&str> {
    let name = field
        .strip_prefix("index")?
        .trim()
        .strip_prefix(".ContainerLabels")?
        .trim();
    name.strip_prefix('"')?.strip_suffix('"')
}
