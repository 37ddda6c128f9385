//! Upload and download bandwidth limits: in total, per device, and on a schedule.
//!
//! Limits come from the configuration, and `syncctl limit` overrides them ([`Limits`], [`Rule`]). Every
//! content stream is wrapped in the limiter, so no protocol can bypass it. Events, locks and pings use other
//! streams and are never throttled. Limits count stream payload; headers and encryption add a few percent on
//! the wire.
//!
//! An override is saved before it takes effect. A crash loses at most an unconfirmed one.

mod limiter;
mod near;
mod report;
mod rule;
mod settings;
mod speed;
mod stream;
mod turns;

pub use limiter::Choice;
pub use limiter::Limiter;
pub use near::is_near;
pub use report::{Held, LimitsNow, Named, Report};
pub use rule::{Rule, WeekMinute};
pub use settings::{Both, Direction, Limits, Rules, Whom};
pub use speed::{LOWEST, Speed};
pub use stream::Limited;
