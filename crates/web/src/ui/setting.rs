//! How the daemon describes its settings to the pages.

mod quantity;

pub use self::quantity::Quantity;

/// A key of the configuration file.
#[derive(Debug)]
pub struct Setting {
    pub key: &'static str,
    /// The value in effect.
    pub value: String,
    pub description: String,
    /// Lines that set it in the file.
    pub example: String,
    pub field: Option<Field>,
}

/// A field in the form of a folder's options. It is named after its key.
#[derive(Debug, Clone, Copy)]
pub struct Field {
    pub key: &'static str,
    pub group: Group,
    pub label: &'static str,
    pub hint: &'static str,
    pub input: Input,
}

#[derive(Debug, Clone, Copy)]
pub enum Input {
    Text,
    Lines,
    Switch,
    /// The value, label and effect of each option.
    Choice(&'static [(&'static str, &'static str, &'static str)]),
    Quantity(Quantity),
}

/// The groups of fields, in the order of the form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Group {
    General,
    Versions,
    Locks,
    Sharing,
    Notifications,
    Disk,
    Connections,
    Advanced,
}

impl Group {
    /// Returns the title, and the summary of a group that is collapsed.
    pub(crate) const fn heading(self) -> (&'static str, Option<&'static str>) {
        match self {
            Self::General => ("General", None),
            Self::Versions => ("Old versions", None),
            Self::Locks => ("Automatic locks", None),
            Self::Sharing => ("Working together", Some("Mass deletions and merges")),
            Self::Notifications => ("Notifications", Some("On the desktop, and about offline devices")),
            Self::Disk => ("Disk", Some("Permissions, free space and scans")),
            Self::Connections => ("Connections", Some("Addresses, join requests and relays")),
            Self::Advanced => ("Advanced", Some("The log's size")),
        }
    }
}
