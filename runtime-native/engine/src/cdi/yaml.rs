//! YAML as values of JSON. Scalars are texts, so that `name: 0` and `args: [--mode, 755]` mean what they look like.

use std::collections::HashMap;

use saphyr_parser::{Event, Parser, ScalarStyle};
use serde_json::{Map, Value};

/// The fields of a spec whose values are numbers.
const NUMERIC_FIELDS: [&str; 2] = ["timeout", "additionalGids"];
const MAX_DEPTH: usize = 16;
/// Also counts what aliases repeat.
const MAX_VALUES: usize = 500_000;

/// A list or map that is being read.
struct Open {
    is_map: bool,
    anchor: usize,
    /// Of a map, names and values in turn.
    items: Vec<Value>,
    /// The number of values before it.
    start: usize,
}

/// Reads the first document.
pub(super) fn parse(text: &str) -> Result<Value, String> {
    let (mut open, mut anchors, mut count) = (Vec::<Open>::new(), HashMap::<_, (Value, _)>::new(), 0);
    for event in Parser::new_from_str(text) {
        let (event, _) = event.map_err(|e| e.to_string())?;
        let is_map = matches!(event, Event::MappingStart(..));
        let (value, anchor, start) = match event {
            Event::MappingStart(anchor, _) | Event::SequenceStart(anchor, _) if open.len() < MAX_DEPTH => {
                let (items, start) = (Vec::new(), count);
                open.push(Open {
                    is_map,
                    anchor,
                    items,
                    start,
                });
                continue;
            }
            Event::MappingStart(..) | Event::SequenceStart(..) => {
                return Err("it is nested too deeply".into());
            }
            Event::MappingEnd | Event::SequenceEnd => match open.pop() {
                Some(done) if done.is_map => (map_of(done.items), done.anchor, done.start),
                Some(done) => (done.items.into(), done.anchor, done.start),
                None => break,
            },
            Event::Scalar(text, ScalarStyle::Plain, anchor, _) if ["", "~", "null"].contains(&&*text) => {
                (Value::Null, anchor, count)
            }
            Event::Scalar(text, _, anchor, _) => (text.into(), anchor, count),
            Event::Alias(anchor) => {
                let (value, size) = anchors.get(&anchor).ok_or("an alias is inside of its anchor")?;
                count += size;
                (value.clone(), 0, count)
            }
            _ => continue,
        };
        count += 1;
        if count > MAX_VALUES {
            return Err(format!("it has more than {MAX_VALUES} values"));
        }
        if anchor != 0 {
            anchors.insert(anchor, (value.clone(), count - start));
        }
        match open.last_mut() {
            Some(parent) => parent.items.push(value),
            None => return Ok(value),
        }
    }
    Err("it is empty".into())
}

fn map_of(items: Vec<Value>) -> Value {
    let (mut fields, mut items) = (Map::new(), items.into_iter());
    while let (Some(name), Some(value)) = (items.next(), items.next()) {
        let name = name.as_str().unwrap_or_default();
        let is_number = NUMERIC_FIELDS.contains(&name);
        fields.insert(name.into(), if is_number { numbers(value) } else { value });
    }
    fields.into()
}

fn numbers(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(numbers).collect(),
        Value::String(text) => text.parse::<u32>().map_or_else(|_| text.into(), Value::from),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::parse;

    #[test]
    fn reads_scalars_as_strings_and_follows_aliases() {
        let text =
            "---\nname: 0\nargs: &a [755, 'null']\nagain: *a\nenv:\ntimeout: 5\nadditionalGids: [44]\n";
        let args = json!(["755", "null"]);
        let wanted = json!({ "name": "0", "args": args, "again": args, "env": null, "timeout": 5, "additionalGids": [44] });
        assert_eq!(parse(text), Ok(wanted));
    }

    #[test]
    fn rejects_empty_truncated_and_exponentially_expanding_documents() {
        let doubled = (1..30).map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}]\n", n - 1));
        let endless = format!("a0: &a0 x\n{}", doubled.collect::<String>());
        for text in ["", "kind: [acme", &"[".repeat(100), &endless] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
