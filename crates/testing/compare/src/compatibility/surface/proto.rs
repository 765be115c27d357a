//! Calls, fields and values of enums in `proto/`, with everything that their encoding depends on.

use super::Surface;
use anyhow::Result;
use prost_types::field_descriptor_proto::Label;
use prost_types::{DescriptorProto, EnumDescriptorProto};
use std::path::Path;

pub(super) fn items(dir: &Path) -> Result<Surface> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        files.push(entry?.path());
    }
    files.retain(|file| file.extension().is_some_and(|extension| extension == "proto"));
    let mut items = Surface::new();
    for file in protox::compile(files, [dir])?.file {
        let package = file.package();
        for service in &file.service {
            for call in &service.method {
                let stream = |is_stream| if is_stream { "stream" } else { "one" };
                items.insert(format!(
                    "call {package}.{}/{} {} {} {} {}",
                    service.name(),
                    call.name(),
                    stream(call.client_streaming()),
                    call.input_type(),
                    stream(call.server_streaming()),
                    call.output_type(),
                ));
            }
        }
        add_types(package, &file.message_type, &file.enum_type, &mut items);
    }
    Ok(items)
}

fn add_types(scope: &str, messages: &[DescriptorProto], enums: &[EnumDescriptorProto], items: &mut Surface) {
    for message in messages {
        let name = format!("{scope}.{}", message.name());
        for field in &message.field {
            let repeated = if field.label() == Label::Repeated {
                "repeated "
            } else {
                ""
            };
            let kind = field.type_name.as_deref().unwrap_or(field.r#type().as_str_name());
            items.insert(format!(
                "field {name}.{} {} {repeated}{kind}",
                field.name(),
                field.number()
            ));
        }
        add_types(&name, &message.nested_type, &message.enum_type, items);
    }
    for kind in enums {
        for value in &kind.value {
            items.insert(format!(
                "value {scope}.{}.{} {}",
                kind.name(),
                value.name(),
                value.number()
            ));
        }
    }
}
