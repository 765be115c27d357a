//! Parts of a write that have the right names, and that the conversion would still drop or misread.

use prost_reflect::{EnumDescriptor, Kind, MessageDescriptor};
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use std::fmt;

/// Fails if a field is given twice, a comparison has an unknown number, or fields follow the object. Other mistakes are
/// left to the conversion.
pub(super) fn check(descriptor: &MessageDescriptor, json: &[u8]) -> serde_json::Result<()> {
    let mut text = serde_json::Deserializer::from_slice(json);
    Messages(descriptor).deserialize(&mut text)?;
    if text.end().is_ok() {
        return Ok(());
    }
    let mut values = serde_json::Deserializer::from_slice(json).into_iter::<IgnoredAny>();
    values.next();
    // etcd ignores a surplus brace or quote, so scripts have them.
    match json[values.byte_offset()..].contains(&b':') {
        true => Err(Error::custom(
            "fields follow the end of the request; check its braces",
        )),
        false => Ok(()),
    }
}

/// A message of this type, or a list of them. The parser limits the depth.
#[derive(Clone, Copy)]
struct Messages<'a>(&'a MessageDescriptor);

impl<'de> DeserializeSeed<'de> for Messages<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Messages<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "an object for {}", self.0.name())
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while items.next_element_seed(self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        let mut seen: Vec<(u32, Option<Value>)> = Vec::new();
        while let Some(name) = fields.next_key::<String>()? {
            let Some(field) = super::unknown_names::find(self.0, &name) else {
                fields.next_value::<IgnoredAny>()?;
                continue;
            };
            let value = match field.kind() {
                Kind::Message(inner) => fields.next_value_seed(Messages(&inner)).map(|()| None)?,
                Kind::Enum(values) if self.0.name() == "Compare" => {
                    let value: Value = fields.next_value()?;
                    if is_unknown_number(&values, &value) {
                        return Err(Error::custom(format!(
                            "{value} is no valid {name:?} of a comparison"
                        )));
                    }
                    Some(value)
                }
                // Some clients send both spellings of a name, for different versions of etcd.
                _ if field.name() != field.json_name() => Some(fields.next_value::<Value>()?),
                _ => fields.next_value::<IgnoredAny>().map(|_| None)?,
            };
            match seen.iter().find(|(number, _)| *number == field.number()) {
                Some((_, earlier)) if value.is_some() && *earlier == value => {}
                Some(_) => return Err(Error::custom(format!("duplicate field {name:?}"))),
                None => seen.push((field.number(), value)),
            }
        }
        Ok(())
    }
}

fn is_unknown_number(values: &EnumDescriptor, value: &Value) -> bool {
    let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
    number.is_some_and(|number| values.values().all(|known| f64::from(known.number()) != number))
}

#[cfg(test)]
mod tests {
    use crate::json::schema;
    use api::methods::Rpc;

    fn decode(json: &str) -> Result<Vec<u8>, String> {
        let decoded = schema::find(Rpc::Txn).unwrap().decode_request(json.as_bytes());
        decoded.map_err(|status| status.message().to_owned())
    }

    /// Fault: a transaction is applied without its condition, or with another one.
    #[test]
    fn no_write_loses_a_field_that_is_spelled_correctly() {
        for (json, reason) in [
            (r#"{"compare":[{}],"compare":[]}"#, "duplicate"),
            (
                r#"{"x":1,"compare":[{"modRevision":7,"mod_revision":0}]}"#,
                "duplicate",
            ),
            (
                r#"{"success":[{"request_put":{"lease":7,"lease":0}}]}"#,
                "duplicate",
            ),
            (r#"{"success":[]},"compare":[{}]}"#, "braces"),
            (r#"{"compare":[{"target":9}]}"#, "no valid"),
            (r#"{"compare":[{"result":4.0}]}"#, "no valid"),
        ] {
            let error = decode(json).expect_err(json);
            assert!(error.contains(reason), "{json}: {error}");
        }
    }

    /// Fault: a client that loses nothing is rejected.
    #[test]
    fn harmless_repetitions_are_accepted() {
        let expected = decode(r#"{"compare":[{"target":"MOD","range_end":"YQ=="}]}"#).unwrap();
        let json =
            r#"{"x":1,"x":2,"failure":null,"compare":[{"target":2,"range_end":"YQ==","rangeEnd":"YQ=="}]}}'"#;
        assert_eq!(decode(json), Ok(expected));
    }
}
