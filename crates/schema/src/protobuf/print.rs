//! Prints a descriptor as a `.proto` file, in the layout of Confluent's registry.
//!
//! A record names its message by position. Maps and groups declare messages too, so the printer moves other messages
//! between them where that is needed to keep every position. The entry of a map stays a `message` block if the
//! schema came with that block, and the position of another message depends on it.

use std::collections::{HashSet, VecDeque};

use prost_reflect::prost_types::FieldDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor,
    OneofDescriptor, ServiceDescriptor, Syntax,
};

use super::assignment::Assignment;
use super::builtin::CONFLUENT_META;
use super::compile::Compiled;
use super::conflicts::declared;
use super::numbers::{declared_extensions, declared_number};
use super::options::{assignments, bracketed, quoted};
use super::symbols::{Symbols, camel_case};
use super::tokens::Tokens;

const FIELD_NUMBER_MAX: i64 = (1 << 29) - 1;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Plain,
    /// Sorts imports, options, fields and enum values, and qualifies all names.
    Normalized,
    /// Leaves out extensions, their ranges, and the custom options that are not Confluent's.
    WithoutExtensions,
    /// A text for comparing, which need not compile. It is the same for a file and for any registry's print of it.
    Key {
        /// Sorts imports, fields and enum values. Everything else without a meaningful order is always sorted.
        is_sorted: bool,
        loss: Loss,
    },
}

/// The parts of a schema that Confluent's registry does not store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    None,
    /// Weak imports, and when it normalizes, all but three digits of a fraction.
    OfText,
    /// Also the custom options that are not Confluent's.
    OfDescriptor,
}

/// How the entry of a map is printed if the schema has it as a message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Entries {
    /// As a block, if another message follows.
    Counted,
    /// As `map<…>`. One with an unusual name stays a block, behind the other messages.
    Uncounted,
    /// As `map<…>`. One with an unusual name stays where it is.
    AsLevel9,
}

/// `file` is that of `compiled`, or a copy with other options.
pub(super) fn print(file: &FileDescriptor, compiled: &Compiled, form: Form, entries: Entries) -> String {
    let (is_key, is_sorted, loss) = match form {
        Form::Key { is_sorted, loss } => (true, is_sorted, loss),
        _ => (false, form == Form::Normalized, Loss::None),
    };
    let (is_normalized, has_extensions) = (is_sorted || is_key, form != Form::WithoutExtensions);
    let blocks = if entries == Entries::Counted { counted_entries(compiled) } else { HashSet::new() };
    let symbols = Symbols::of(file.parent_pool());
    Printer { file, compiled, symbols, entries, blocks, loss, is_key, is_sorted, is_normalized, has_extensions }.file()
}

struct Printer<'a> {
    file: &'a FileDescriptor,
    compiled: &'a Compiled,
    symbols: Symbols,
    entries: Entries,
    /// The full names of the entries that stay blocks.
    blocks: HashSet<String>,
    loss: Loss,
    is_key: bool,
    is_sorted: bool,
    is_normalized: bool,
    has_extensions: bool,
}

/// A file or a message, with its messages that are not printed yet.
struct Scope {
    name: String,
    messages: VecDeque<MessageDescriptor>,
    /// The full names of the messages that a map or a group declares.
    implicit: HashSet<String>,
}

/// A field or an extension.
struct Member<'a> {
    proto: &'a FieldDescriptorProto,
    path: &'a [i32],
    kind: Kind,
    options: Option<DynamicMessage>,
}

impl Printer<'_> {
    fn file(&self) -> String {
        let (file, package) = (self.file, self.file.package_name());
        let mut out = match file.syntax() {
            Syntax::Proto3 => "syntax = \"proto3\";\n".to_owned(),
            Syntax::Proto2 if self.is_normalized && !package.is_empty() => String::new(),
            Syntax::Proto2 => "syntax = \"proto2\";\n".to_owned(),
        };
        if !package.is_empty() {
            out += &format!("package {package};\n");
        }
        let extensions: Vec<_> = file.extensions().filter(|_| self.has_extensions).collect();
        let mut scope = self.scope(package, file.messages(), extensions.iter().map(Member::extension));
        let has_groups = !scope.implicit.is_empty();
        let extends = self.extends(&extensions, &mut scope);
        let types = self.types(&mut scope, file.enums());
        let (first, second) = if has_groups { (extends, types) } else { (types, extends) };
        let services = file.services().map(|service| self.service(&service)).collect();
        let options =
            self.statements(file.file_descriptor_proto().options.as_ref().map(|_| file.options()), package, &[]);
        out + &sections([self.imports(), options, first, second, services], "")
    }

    fn scope<'m>(
        &self,
        name: &str,
        messages: impl Iterator<Item = MessageDescriptor>,
        members: impl Iterator<Item = Member<'m>>,
    ) -> Scope {
        let implicit = members.filter_map(|member| Some(self.declared(&member, name)?.full_name().to_owned()));
        let (mut messages, implicit): (Vec<_>, HashSet<_>) = (messages.collect(), implicit.collect());
        if self.is_key {
            messages.retain(|message| !implicit.contains(message.full_name()));
        } else if self.entries == Entries::Uncounted {
            messages.sort_by_key(|message| message.is_map_entry() && !implicit.contains(message.full_name()));
        }
        Scope { name: name.to_owned(), messages: messages.into(), implicit }
    }

    /// Returns the message that is printed as a part of this map or group.
    fn declared<'m>(&self, member: &'m Member, scope: &str) -> Option<&'m MessageDescriptor> {
        let any_entry = member.kind.as_message().filter(|message| self.is_key && message.is_map_entry());
        any_entry
            .filter(|_| member.proto.r#type() != Type::Group)
            .or_else(|| member.declared(scope).filter(|message| !self.blocks.contains(message.full_name())))
    }

    fn imports(&self) -> String {
        let proto = self.file.file_descriptor_proto();
        let modifier = |index| match (proto.public_dependency.contains(&index), proto.weak_dependency.contains(&index))
        {
            (true, _) => "public ",
            (_, true) => "weak ",
            _ => "",
        };
        let mut imports: Vec<_> = (0..).zip(&proto.dependency).map(|(index, name)| (modifier(index), name)).collect();
        imports.sort_by_key(|&(modifier, name)| (modifier, self.is_sorted.then_some(name)));
        imports.retain(|&(modifier, _)| self.loss == Loss::None || modifier != "weak ");
        // The compiler adds this import where it is missing.
        imports.retain(|&(_, name)| !self.is_key || name != CONFLUENT_META);
        imports.iter().map(|(modifier, name)| format!("import {modifier}{};\n", quoted(name.as_bytes()))).collect()
    }

    fn types(&self, scope: &mut Scope, enums: impl Iterator<Item = EnumDescriptor>) -> String {
        let mut out = String::new();
        while !scope.messages.is_empty() {
            out += &self.messages_before_implicit(scope);
        }
        out.extend(enums.map(|enumeration| self.enumeration(&enumeration)));
        out
    }

    /// Prints the messages that stand before the next implicit one, and passes that one.
    fn messages_before_implicit(&self, scope: &mut Scope) -> String {
        let mut out = String::new();
        while let Some(next) = scope.messages.pop_front().filter(|next| !scope.implicit.contains(next.full_name())) {
            out += &format!("message {} {}\n", next.name(), self.body(&next));
        }
        out
    }

    fn body(&self, message: &MessageDescriptor) -> String {
        let (proto, name) = (message.descriptor_proto(), message.full_name());
        let mut fields: Vec<FieldDescriptor> = message.fields().collect();
        if self.is_sorted {
            fields.sort_by_key(|field| declared_number(field.field_descriptor_proto()));
        } else {
            fields.sort_by_key(|field| field.path().last().copied());
        }
        let extensions: Vec<_> = message.child_extensions().filter(|_| self.has_extensions).collect();
        let members = fields.iter().map(Member::field).chain(extensions.iter().map(Member::extension));
        let mut scope = self.scope(name, message.child_messages(), members);
        let plain = fields.iter().filter(|field| field.containing_oneof().is_none_or(|oneof| oneof.is_synthetic()));
        let plain = plain.map(|field| self.member(&Member::field(field), &mut scope)).collect();
        let mut oneofs: Vec<_> = message.oneofs().filter(|oneof| !oneof.is_synthetic()).collect();
        if self.is_sorted {
            oneofs
                .sort_by_key(|oneof| oneof.fields().map(|field| declared_number(field.field_descriptor_proto())).min());
        }
        let oneofs = oneofs.iter().map(|oneof| self.oneof(oneof, &mut scope)).collect();
        let reserved = proto.reserved_range.iter().map(|range| (i64::from(range.start()), i64::from(range.end())));
        let is_adapted = self.compiled.is_adapted;
        let reserved =
            reserved.map(|(start, end)| if is_adapted && start > end { (end, start - 1) } else { (start, end - 1) });
        let reserved = self.reserved(reserved.collect(), &proto.reserved_name, FIELD_NUMBER_MAX);
        let ranges = if self.has_extensions { declared_extensions(proto, is_adapted) } else { Vec::new() };
        let ranges = self.ranges("extensions", ranges, FIELD_NUMBER_MAX);
        let options = self.statements(proto.options.as_ref().map(|_| message.options()), name, message.path());
        let extends = self.extends(&extensions, &mut scope);
        block([reserved, options, plain, oneofs, ranges, extends, self.types(&mut scope, message.child_enums())])
    }

    fn oneof(&self, oneof: &OneofDescriptor, scope: &mut Scope) -> String {
        let mut fields: Vec<_> = oneof.fields().collect();
        if self.is_sorted {
            fields.sort_by_key(|field| declared_number(field.field_descriptor_proto()));
        }
        let members: Vec<_> = fields.iter().map(Member::field).collect();
        let options = oneof.oneof_descriptor_proto().options.as_ref().map(|_| oneof.options());
        let options = self.statements(options, &scope.name, oneof.path());
        let (before, fields) = self.enclosed(&members, scope);
        format!("{before}oneof {} {}\n", declared(oneof.name()), block([options, fields]))
    }

    fn extends(&self, extensions: &[ExtensionDescriptor], scope: &mut Scope) -> String {
        let (mut out, mut extensions) = (String::new(), extensions.to_vec());
        if self.is_key {
            extensions.sort_by_key(|field| (field.containing_message().full_name().to_owned(), field.number()));
        }
        for run in extensions.chunk_by(|a, b| a.containing_message() == b.containing_message()) {
            let extended = self.type_name(&Kind::Message(run[0].containing_message()), &scope.name);
            // Each group has a block of its own, because other messages may stand between two groups.
            for run in run.chunk_by(|a, b| !a.is_group() && !b.is_group()) {
                let (before, fields) = self.enclosed(&run.iter().map(Member::extension).collect::<Vec<_>>(), scope);
                out += &format!("{before}extend {extended} {}\n", block([fields]));
            }
        }
        out
    }

    /// Returns the messages that must stand before a block, and the fields of the block.
    fn enclosed(&self, members: &[Member], scope: &mut Scope) -> (String, String) {
        let implicit =
            members.iter().filter(|member| !self.is_key && self.declared(member, &scope.name).is_some()).count();
        let before = (0..implicit).map(|_| self.messages_before_implicit(scope)).collect();
        (before, members.iter().map(|member| self.field(member, &scope.name)).collect())
    }

    fn member(&self, member: &Member, scope: &mut Scope) -> String {
        let (before, field) = self.enclosed(std::slice::from_ref(member), scope);
        before + &field
    }

    fn field(&self, member: &Member, scope: &str) -> String {
        let proto = member.proto;
        let label = match proto.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            _ if proto.proto3_optional() => "optional ",
            _ if self.file.syntax() == Syntax::Proto2 && proto.oneof_index.is_none() => "optional ",
            _ => "",
        };
        let (name, tail) =
            (declared(proto.name()), format!("= {}{}", declared_number(proto), self.field_options(member, scope)));
        match self.declared(member, scope) {
            Some(group) if proto.r#type() == Type::Group => {
                format!("{label}group {} {tail} {}\n", group.name(), self.body(group))
            }
            Some(entry) => {
                let types: Vec<_> = entry.fields().map(|field| self.type_name(&field.kind(), scope)).collect();
                format!("map<{}> {name} {tail};\n", types.join(", "))
            }
            None => format!("{label}{} {name} {tail};\n", self.type_name(&member.kind, scope)),
        }
    }

    fn field_options(&self, member: &Member, scope: &str) -> String {
        let proto = member.proto;
        let default = proto.default_value.as_ref().map(|default| match member.kind {
            Kind::String => format!("default = {}", quoted(default.as_bytes())),
            // The descriptor has the bytes with their escapes.
            Kind::Bytes => format!("default = \"{default}\""),
            _ => format!("default = {default}"),
        });
        let json_name =
            proto.json_name.as_deref().map(declared).filter(|name| *name != camel_case(declared(proto.name())));
        let json_name = json_name.map(|name| format!("json_name = {}", quoted(name.as_bytes())));
        let mut all: Vec<_> = default.into_iter().chain(json_name).collect();
        all.extend(self.assignments(member.options.clone(), scope, member.path));
        self.in_brackets(all)
    }

    fn enumeration(&self, enumeration: &EnumDescriptor) -> String {
        let (proto, scope) = (enumeration.enum_descriptor_proto(), enumeration.full_name());
        let mut values: Vec<_> = enumeration.values().collect();
        values.sort_by_key(|value| value.path().last().copied());
        if self.is_sorted {
            // The first value is the default, and stays in front. Confluent's registry moves it in proto2.
            let stays = !self.is_key || self.loss == Loss::None || self.file.syntax() == Syntax::Proto3;
            let default = proto.value.first().map(|value| value.number()).filter(|_| stays);
            values.sort_by_key(|value| (Some(value.number()) != default, value.number(), value.name().to_owned()));
        }
        let reserved = proto.reserved_range.iter().map(|range| (i64::from(range.start()), i64::from(range.end())));
        let is_adapted = self.compiled.is_adapted;
        let reserved =
            reserved.map(|(start, end)| if is_adapted && start > end { (end + 1, start) } else { (start, end) });
        let mut out = self.reserved(reserved.collect(), &proto.reserved_name, i32::MAX.into());
        out += &self.statements(proto.options.as_ref().map(|_| enumeration.options()), scope, enumeration.path());
        for value in values.iter().filter(|value| !declared(value.name()).is_empty()) {
            let options = value.enum_value_descriptor_proto().options.as_ref().map(|_| value.options());
            out += &format!(
                "{} = {}{};\n",
                declared(value.name()),
                value.number(),
                self.in_brackets(self.assignments(options, scope, value.path()))
            );
        }
        format!("enum {} {}\n", enumeration.name(), block([out]))
    }

    fn service(&self, service: &ServiceDescriptor) -> String {
        let scope = service.full_name();
        let side = |is_stream: bool, message| {
            format!("({}{})", if is_stream { "stream " } else { "" }, self.type_name(&Kind::Message(message), scope))
        };
        let methods = service.methods().map(|method| {
            let input = side(method.is_client_streaming(), method.input());
            let output = side(method.is_server_streaming(), method.output());
            let options = self.statements(
                method.method_descriptor_proto().options.as_ref().map(|_| method.options()),
                scope,
                method.path(),
            );
            let options = if options.is_empty() { options } else { format!(" {}", block([options])) };
            format!("rpc {} {input} returns {output}{options};\n", method.name())
        });
        let options = self.statements(
            service.service_descriptor_proto().options.as_ref().map(|_| service.options()),
            scope,
            service.path(),
        );
        format!("service {} {}\n", service.name(), block([options, methods.collect()]))
    }

    fn reserved(&self, numbers: Vec<(i64, i64)>, names: &[String], max: i64) -> String {
        let names = names.iter().map(|name| quoted(name.as_bytes()));
        self.ranges("reserved", numbers, max) + &self.list("reserved", names.collect(), true)
    }

    fn ranges(&self, keyword: &str, mut ranges: Vec<(i64, i64)>, max: i64) -> String {
        if self.is_normalized {
            ranges.sort_unstable();
        }
        let items = ranges.iter().map(|&(first, last)| match last {
            _ if last == first => first.to_string(),
            _ if last >= max => format!("{first} to max"),
            _ => format!("{first} to {last}"),
        });
        self.list(keyword, items.collect(), false)
    }

    /// The normalized form has a statement for each item.
    fn list(&self, keyword: &str, mut items: Vec<String>, needs_sorting: bool) -> String {
        if self.is_normalized && needs_sorting {
            items.sort();
        }
        let statements = items.chunks(if self.is_normalized { 1 } else { usize::MAX });
        statements.map(|items| format!("{keyword} {};\n", items.join(", "))).collect()
    }

    fn statements(&self, options: Option<DynamicMessage>, scope: &str, path: &[i32]) -> String {
        self.sorted(self.assignments(options, scope, path)).iter().map(|option| format!("option {option};\n")).collect()
    }

    fn in_brackets(&self, assignments: Vec<String>) -> String {
        match &self.sorted(assignments)[..] {
            [] => String::new(),
            [only] => format!(" [{only}]"),
            all => format!(" {}", bracketed('[', all, ']')),
        }
    }

    fn assignments(&self, options: Option<DynamicMessage>, scope: &str, path: &[i32]) -> Vec<String> {
        let mut all = options.map_or_else(Vec::new, |options| assignments(&options, &self.symbols, scope));
        all.extend(self.compiled.undefined.get(path).into_iter().flatten().cloned());
        let has_custom = self.has_extensions && self.loss != Loss::OfDescriptor;
        let is_custom = |name: &str| !name.trim_start_matches('.').starts_with("confluent.");
        all.retain(|option| has_custom || !option.strip_prefix('(').is_some_and(is_custom));
        all
    }

    /// Sorts by name alone: the values of a repeated option keep their order.
    fn sorted(&self, mut assignments: Vec<String>) -> Vec<String> {
        if self.is_key {
            for text in std::mem::take(&mut assignments) {
                match Assignment::parse(&mut Tokens(&text)) {
                    Some(option) => option.flatten(self.is_sorted && self.loss != Loss::None, &mut assignments),
                    None => assignments.push(text),
                }
            }
        }
        if self.is_normalized {
            assignments.sort_by(|a, b| a.split(' ').next().cmp(&b.split(' ').next()));
        }
        assignments
    }

    fn type_name(&self, kind: &Kind, scope: &str) -> String {
        let (name, package) = match kind {
            Kind::Message(message) => (message.full_name(), message.package_name()),
            Kind::Enum(enumeration) => (enumeration.full_name(), enumeration.package_name()),
            scalar => return format!("{scalar:?}"),
        };
        match (self.is_normalized, package == self.file.package_name()) {
            (true, _) => format!(".{name}"),
            (false, true) => self.symbols.shortest(scope, name),
            (false, false) => self.symbols.qualified(scope, name),
        }
    }
}

impl<'a> Member<'a> {
    fn field(field: &'a FieldDescriptor) -> Self {
        let proto = field.field_descriptor_proto();
        Self { proto, path: field.path(), kind: field.kind(), options: proto.options.as_ref().map(|_| field.options()) }
    }

    fn extension(field: &'a ExtensionDescriptor) -> Self {
        let proto = field.field_descriptor_proto();
        Self { proto, path: field.path(), kind: field.kind(), options: proto.options.as_ref().map(|_| field.options()) }
    }

    /// Returns the message that this group or map declares in `scope`. Its name follows from the field's, so no other
    /// field declares the same one.
    fn declared(&self, scope: &str) -> Option<&MessageDescriptor> {
        let (message, name) = (self.kind.as_message()?, declared(self.proto.name()));
        let is_group = self.proto.r#type() == Type::Group && message.name().to_ascii_lowercase() == name;
        let is_map = is_plain_entry(message)
            && self.proto.label() == Label::Repeated
            && message.name() == camel_case(&format!("_{name}_entry"));
        let parent = message.full_name().rsplit_once('.').map_or("", |(parent, _)| parent);
        ((is_group || is_map) && parent == scope).then_some(message)
    }
}

/// Returns whether `map<…>` can stand for this message.
fn is_plain_entry(message: &MessageDescriptor) -> bool {
    let is_key = |kind| !matches!(kind, Kind::Double | Kind::Float | Kind::Bytes | Kind::Enum(_) | Kind::Message(_));
    message.is_map_entry()
        && message.fields().map(|field| field.number()).eq([1, 2])
        && message.fields().all(|field| !field.is_list() && !field.is_map() && !field.is_group())
        && message.get_field(1).is_some_and(|key| is_key(key.kind()))
        && message.child_messages().len() + message.child_enums().len() == 0
}

/// Returns the entries that the schema has as blocks, and that another block follows.
fn counted_entries(compiled: &Compiled) -> HashSet<String> {
    let (mut names, mut parents) = (HashSet::new(), compiled.file.messages().collect::<Vec<_>>());
    while let Some(parent) = parents.pop() {
        let blocks: Vec<_> = parent.child_messages().filter(|message| !compiled.is_implicit(message)).collect();
        let counted = blocks.iter().rev().skip_while(|message| message.is_map_entry());
        names.extend(counted.filter(|message| message.is_map_entry()).map(|entry| entry.full_name().to_owned()));
        parents.extend(parent.child_messages());
    }
    names
}

/// Returns the sections that are not empty, each after a line break and indented.
fn sections<const N: usize>(sections: [String; N], indent: &str) -> String {
    let mut out = String::new();
    for section in sections.iter().filter(|section| !section.is_empty()) {
        out.push('\n');
        out.extend(section.split_inclusive('\n').flat_map(|line| [indent, line]));
    }
    out
}

fn block<const N: usize>(parts: [String; N]) -> String {
    format!("{{{}}}", sections(parts, "  "))
}
