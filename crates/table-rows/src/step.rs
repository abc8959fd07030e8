//! The plan for the values of one schema: a tree in the shape of its type, which names the column of each value.

use chronik_schema::{Field, Meaning, Primitive, Type};

use crate::layout::{Layout, ROOT, ROOT_ID};

pub(crate) struct Step {
    pub(crate) action: Action,
    /// The field that the step fills; that of the row if it fills none by itself.
    pub(crate) id: i32,
    /// The index of that field in the layout, after [`Step::bind`].
    pub(crate) node: usize,
    /// By the position of a field or branch. A list has its item, and a map its key and value.
    pub(crate) children: Vec<Step>,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Action {
    Skip,
    Primitive(Primitive),
    Json,
    /// Also a union with a column for each branch.
    Struct,
    /// A list or a map.
    Items,
    /// A union of one type and null, or Debezium's envelope.
    Pass,
    /// A struct that fills one primitive column.
    Compound(Meaning),
    /// The field of such a struct at this position.
    Part(usize),
    /// Debezium's `op`.
    Operation,
}

static SKIP: Step = Step::plain(Action::Skip);

impl Step {
    pub(crate) const fn new(action: Action, id: i32, children: Vec<Self>) -> Self {
        Self { action, id, node: ROOT, children }
    }

    pub(crate) const fn plain(action: Action) -> Self {
        Self::new(action, ROOT_ID, Vec::new())
    }

    #[inline]
    pub(crate) fn child(&self, position: usize) -> &Self {
        self.children.get(position).unwrap_or(&SKIP)
    }

    /// Returns the ID of the field that the step fills, also through a union with null.
    pub(crate) fn column(&self) -> i32 {
        self.children.last().filter(|_| self.action == Action::Pass).map_or(self.id, Self::column)
    }

    pub(crate) fn fills(&self, id: i32) -> bool {
        self.id == id || self.children.iter().any(|child| child.fills(id))
    }

    pub(crate) fn bind(&mut self, layout: &Layout) {
        self.node = layout.node(self.id);
        self.children.iter_mut().for_each(|child| child.bind(layout));
    }
}

/// Estimates the memory of a type and its steps.
pub(crate) fn plan_bytes(kind: &Type) -> usize {
    let of_field = |field: &Field| {
        let names = field.aliases.iter().chain([&field.name; 2]).map(|name| size_of::<String>() + name.len());
        names.sum::<usize>() + plan_bytes(&field.kind)
    };
    let inner = match kind {
        Type::Struct(declared) => {
            let aliases = declared.aliases.iter().map(|name| size_of::<String>() + name.len());
            declared.fields.iter().map(of_field).chain(aliases).sum()
        }
        Type::Union(branches) => branches.iter().map(of_field).sum(),
        Type::List(inner) | Type::Map(_, inner) => plan_bytes(inner),
        _ => 0,
    };
    size_of::<Field>() + size_of::<Step>() + inner
}
