//! The fields of Kubernetes' built-in kinds. `fields.txt` describes its own format.
//!
//! A table costs no build time. The crate k8s-pb has 1,260 generated types instead, which lack the JSON names.

use std::collections::HashMap;
use std::sync::LazyLock;

/// Type of the values of a field.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Type {
    String,
    Bytes,
    Bool,
    Int,
    Time,
    MicroTime,
    Quantity,
    IntOrString,
    /// A document in field 1 of a message.
    Json,
    /// A message, by its index in the table.
    Message(usize),
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Shape {
    Single,
    List,
    /// With texts as keys.
    Map,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct KnownField {
    pub(crate) number: u32,
    /// Name in JSON, [`INLINE`] or [`WHOLE`].
    pub(crate) name: &'static str,
    pub(crate) shape: Shape,
    pub(crate) kind: Type,
    pub(crate) keeps_empty: bool,
}

/// Name of a message whose fields belong to its parent.
pub(super) const INLINE: &str = "-";
/// Name of a field that is the whole value of its message.
pub(super) const WHOLE: &str = "=";

/// All messages.
pub(super) struct Schema {
    indexes: HashMap<&'static str, usize>,
    messages: Vec<Vec<KnownField>>,
}

/// Parsed at the first use.
pub(super) static SCHEMA: LazyLock<Schema> = LazyLock::new(|| Schema::parse(TABLE));

const TABLE: &str = include_str!("fields.txt");

impl Schema {
    /// Leaves out fields that it cannot parse, which are then shown with their numbers.
    fn parse(table: &'static str) -> Schema {
        let lines = table.lines().filter(|line| !line.starts_with('#'));
        let lines = lines.map(|line| line.split_once(' ').unwrap_or((line, "")));
        let mut schema = Schema {
            indexes: lines.clone().map(|(name, _)| name).zip(0..).collect(),
            messages: Vec::new(),
        };
        for (name, fields) in lines {
            let fields = fields
                .split(' ')
                .filter_map(|field| schema.parse_field(name, field));
            schema.messages.push(fields.collect());
        }
        schema
    }

    fn parse_field(&self, message: &str, text: &'static str) -> Option<KnownField> {
        let (number, rest) = text.split_once(':')?;
        let (name, kind) = rest.split_once(':')?;
        let shape = match kind.get(..2)? {
            "[]" => Shape::List,
            "{}" => Shape::Map,
            _ => Shape::Single,
        };
        let keeps_empty = kind.starts_with('!');
        let kind = match kind.trim_start_matches(['[', ']', '{', '}', '!']) {
            "string" => Type::String,
            "bytes" => Type::Bytes,
            "bool" => Type::Bool,
            "int" => Type::Int,
            "time" => Type::Time,
            "microtime" => Type::MicroTime,
            "quantity" => Type::Quantity,
            "intorstring" => Type::IntOrString,
            "json" => Type::Json,
            name if name.contains('.') => Type::Message(*self.indexes.get(name)?),
            name => {
                let (package, _) = message.rsplit_once('.')?;
                Type::Message(*self.indexes.get(&*format!("{package}.{name}"))?)
            }
        };
        Some(KnownField {
            number: number.parse().ok()?,
            name,
            shape,
            kind,
            keeps_empty,
        })
    }

    /// Returns the fields of a message.
    pub(crate) fn fields(&self, index: usize) -> &[KnownField] {
        &self.messages[index]
    }

    /// Returns the fields of a kind. An unknown one has at least the metadata that all kinds have.
    pub(crate) fn kind(&self, api_version: &str, kind: &str) -> &[KnownField] {
        let (group, version) = api_version.split_once('/').unwrap_or(("core", api_version));
        let package = match group.split_once('.') {
            Some(("internal", "apiserver.k8s.io")) => "apiserverinternal",
            Some((first, _)) if group.ends_with(".k8s.io") => first,
            _ => group,
        };
        let index = self.indexes.get(&*format!("{package}.{version}.{kind}"));
        let index = index.or(self.indexes.get("meta.v1.PartialObjectMetadata"));
        index.map_or(&[], |index| self.fields(*index))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a new version of the table has a type that the decoder does not know.
    #[test]
    fn every_field_of_the_table_is_understood() {
        let lines = TABLE.lines().filter(|line| !line.starts_with('#'));
        for (line, fields) in lines.zip(&SCHEMA.messages) {
            assert_eq!(line.split(' ').count() - 1, fields.len(), "{line}");
        }
        assert!(SCHEMA.messages.len() > 500);
    }

    #[test]
    fn kinds_are_found_by_their_groups() {
        let names = |api_version, kind| -> Vec<&str> {
            SCHEMA
                .kind(api_version, kind)
                .iter()
                .map(|field| field.name)
                .collect()
        };
        assert_eq!(names("apps/v1", "Deployment"), ["metadata", "spec", "status"]);
        assert_eq!(
            names("rbac.authorization.k8s.io/v1", "Role"),
            ["metadata", "rules"]
        );
        assert_eq!(names("apps.openshift.io/v1", "Deployment"), ["metadata"]);
    }
}
