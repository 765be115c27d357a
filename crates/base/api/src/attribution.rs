//! Methods of the Attribution service. [`Method`] is an exhaustive public type, so it cannot list them.

use crate::methods::Method;
use crate::quorate::attribution::v1::attribution_server::SERVICE_NAME;

/// A method of the Attribution service. All of them are unary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AttributionCall {
    Authors,
    Owners,
    LeasedKeys,
    Load,
    Sizes,
}

impl AttributionCall {
    pub const SERVICE: &str = SERVICE_NAME;

    /// All methods, indexed by discriminant.
    pub const ALL: [Self; 5] = [
        Self::Authors,
        Self::Owners,
        Self::LeasedKeys,
        Self::Load,
        Self::Sizes,
    ];

    /// Finds a method by its request path.
    pub fn find(path: &str) -> Option<Self> {
        let name = path
            .strip_prefix('/')?
            .strip_prefix(Self::SERVICE)?
            .strip_prefix('/')?;
        Self::ALL.into_iter().find(|call| call.name() == name)
    }

    /// Finds a method by its path in the JSON gateway, such as `/v3/console/load`.
    pub fn find_json(path: &str) -> Option<Self> {
        let path = path.strip_prefix("/v3/")?;
        Self::ALL.into_iter().find(|call| call.json_path() == path)
    }

    /// Returns the name without the service.
    pub fn name(self) -> &'static str {
        match self {
            Self::Authors => "Authors",
            Self::Owners => "Owners",
            Self::LeasedKeys => "LeasedKeys",
            Self::Load => "Load",
            Self::Sizes => "Sizes",
        }
    }

    /// Returns the request path.
    pub fn path(self) -> String {
        format!("/{}/{}", Self::SERVICE, self.name())
    }

    /// Returns the path in the JSON gateway, without `/v3/`.
    pub fn json_path(self) -> &'static str {
        match self {
            Self::Authors => "console/authors",
            Self::Owners => "console/owners",
            Self::LeasedKeys => "console/leased-keys",
            Self::Load => "console/load",
            Self::Sizes => "console/sizes",
        }
    }

    /// Returns the method whose rules and metrics apply.
    pub fn checked_as(self) -> Method {
        match self {
            Self::Authors => Method::ConsoleValue,
            Self::Owners | Self::LeasedKeys => Method::ConsoleLocks,
            Self::Load => Method::ConsoleSlowRequests,
            Self::Sizes => Method::ConsoleTree,
        }
    }
}
