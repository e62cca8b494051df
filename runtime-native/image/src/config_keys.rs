//! The keys of an image's configuration. Docker reads them with Go's JSON library, for which their case does not matter.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

/// The keys of an object, or of each object of a list, as they are written.
#[derive(Clone, Copy)]
pub(crate) struct Keys {
    /// Separated by blanks. Their values are kept as they are.
    plain: &'static str,
    nested: &'static [(&'static str, Keys)],
}

const fn flat(plain: &'static str) -> Keys {
    Keys { plain, nested: &[] }
}

const CONTAINER: Keys = Keys {
    plain: "User ExposedPorts Env Entrypoint Cmd ArgsEscaped Volumes WorkingDir OnBuild Labels StopSignal StopTimeout Shell",
    nested: &[(
        "Healthcheck",
        flat("Test Interval Timeout StartPeriod StartInterval Retries"),
    )],
};

/// Reads a configuration as JSON with the known keys in their usual case.
pub(crate) const IMAGE: Keys = Keys {
    plain: "architecture variant os os.version created author comment docker_version",
    nested: &[
        ("config", CONTAINER),
        ("rootfs", flat("type diff_ids")),
        ("history", flat("created created_by author comment empty_layer")),
    ],
};

impl<'de> DeserializeSeed<'de> for Keys {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Value, D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Keys {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut from: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = from.next_element_seed(self)? {
            list.push(item);
        }
        Ok(Value::Array(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut from: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some(key) = from.next_key::<String>()? {
            // The long s and the Kelvin sign are the only other letters that Go takes for ASCII letters.
            let folded = key.replace('\u{17f}', "s").replace('\u{212a}', "k");
            let same = |known: &str| known.eq_ignore_ascii_case(&folded);
            let (key, value) = match self.nested.iter().find(|(known, _)| same(known)) {
                Some((known, keys)) => (*known, from.next_value_seed(*keys)?),
                None => {
                    let known = self.plain.split(' ').find(|known| same(known));
                    (known.unwrap_or(&key), from.next_value()?)
                }
            };
            // Of two spellings the later one counts, but it adds to an object, and `null` leaves a text or object as it is.
            match (object.get_mut(key), value) {
                (Some(Value::Object(earlier)), Value::Object(more)) => earlier.extend(more),
                (Some(Value::String(_) | Value::Object(_)), Value::Null) => {}
                (_, value) => drop(object.insert(key.to_owned(), value)),
            }
        }
        Ok(Value::Object(object))
    }
}
