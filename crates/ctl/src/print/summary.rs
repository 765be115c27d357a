//! The result of a command that is not a response of etcd's API.

use crate::exit::report::{Failure, Result};
use crate::go;
use serde::Serialize;
use serde_json::{Map, Value};

/// A result as text for people and as data for scripts. The table and the fields follow from the data.
pub struct Summary {
    pub(super) text: String,
    pub(super) advice: String,
    json: serde_json::Result<String>,
    table: Option<String>,
    fields: Option<String>,
}

impl Summary {
    /// Returns a result whose simple format is `text`, which includes its last newline.
    pub fn new(text: impl Into<String>, data: impl Serialize) -> Summary {
        Summary {
            text: text.into(),
            advice: String::new(),
            json: serde_json::to_string(&data),
            table: None,
            fields: None,
        }
    }

    /// Returns a result that adds nothing in the simple format, because the command has said or logged it.
    pub fn data(data: impl Serialize) -> Summary {
        Summary::new("", data)
    }

    /// Adds lines that the operator must see in every format. They follow the text, or else go to standard error.
    pub fn with_advice(self, advice: impl Into<String>) -> Summary {
        let advice = advice.into();
        Summary { advice, ..self }
    }

    /// Replaces the table that follows from the data.
    pub fn with_table(self, table: String) -> Summary {
        let table = Some(table);
        Summary { table, ..self }
    }

    /// Replaces the fields that follow from the data.
    pub fn with_fields(self, fields: String) -> Summary {
        let fields = Some(fields);
        Summary { fields, ..self }
    }

    pub(super) fn json(&self) -> Result<String> {
        let json = self.json.as_ref().map_err(Failure::error)?;
        Ok(format!("{}\n", support::quoting::escape_json(json)))
    }

    pub(super) fn table(&self) -> Result<String> {
        if let Some(table) = &self.table {
            return Ok(table.clone());
        }
        let records = self.records()?;
        let Some(first) = records.first() else {
            return Ok(String::new());
        };
        let titles = Vec::from_iter(first.keys().map(String::as_str));
        let cell = |value: Option<&Value>| match value {
            None | Some(Value::Null) => String::new(),
            Some(Value::String(text)) => support::quoting::escape(text),
            Some(value) => value.to_string(),
        };
        let row = |record: &Map<_, _>| Vec::from_iter(titles.iter().map(|title| cell(record.get(*title))));
        Ok(go::table(&titles, &Vec::from_iter(records.iter().map(row))))
    }

    pub(super) fn fields(&self) -> Result<String> {
        if let Some(fields) = &self.fields {
            return Ok(fields.clone());
        }
        let lines = |record: Map<_, _>| -> String {
            let line = |(name, value)| format!("\"{name}\" : {value}\n");
            record.into_iter().map(line).collect()
        };
        Ok(Vec::from_iter(self.records()?.into_iter().map(lines)).join("\n"))
    }

    /// Returns a record for each element of a list, and one for any other data.
    fn records(&self) -> Result<Vec<Map<String, Value>>> {
        let record = |value| match value {
            Value::Object(record) => record,
            value => Map::from_iter([("value".to_owned(), value)]),
        };
        Ok(
            match serde_json::from_str(&self.json()?).map_err(Failure::error)? {
                Value::Array(list) => list.into_iter().map(record).collect(),
                value => vec![record(value)],
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_table_and_the_fields_follow_from_the_data() {
        let list = Summary::data(json!([{"name": "a\nb", "size": 1}, {"name": null, "size": 2}]));
        assert_eq!(
            list.table().unwrap(),
            go::table(
                &["name", "size"],
                &[
                    vec![support::quoting::escape("a\nb"), "1".into()],
                    vec![String::new(), "2".into()]
                ]
            )
        );
        assert_eq!(
            list.fields().unwrap(),
            "\"name\" : \"a\\nb\"\n\"size\" : 1\n\n\"name\" : null\n\"size\" : 2\n"
        );
        assert_eq!(Summary::data(7).fields().unwrap(), "\"value\" : 7\n");
        assert_eq!(Summary::data(json!([])).table().unwrap(), "");
    }

    #[test]
    fn json_is_one_line_that_cannot_control_a_terminal() {
        assert_eq!(Summary::data("a\n\u{9b}").json().unwrap(), "\"a\\n\\u009b\"\n");
    }
}
