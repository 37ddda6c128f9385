//! `syncctl policy`.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::args::{PolicyCommand, PolicyName};
use crate::client::{CALL_TIMEOUT, Channel, Daemon, Locks, place};
use crate::exit::Stop;
use crate::text::layout::table;
use crate::ui::Ui;
use crate::view::policy::{PolicyJson, label, place_text};

#[derive(Debug, Serialize)]
struct PoliciesJson {
    schema: &'static str,
    policies: Vec<PolicyJson>,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, command: PolicyCommand) -> Result<(), Stop> {
    match command {
        PolicyCommand::List => {
            let request = v1::ListPoliciesRequest {};
            let call = async |channel: Channel| Locks::new(channel).list_policies(request).await;
            let policies = daemon.call_on(CALL_TIMEOUT, call).await?.policies;
            ui.answer(&json(&policies), || render(&policies))
        }
        PolicyCommand::Set { path, policy } => {
            let rule = v1::PathPolicy {
                path: place::of(daemon, &path).await?,
                policy: to_proto(policy).into(),
            };
            let text = format!(
                "Set the lock policy of {} to {}",
                place_text(&rule),
                label(rule.policy())
            );
            let request = v1::SetPolicyRequest { policy: Some(rule) };
            let call = async |channel: Channel| Locks::new(channel).set_policy(request).await;
            let policies = daemon.call_on(CALL_TIMEOUT, call).await?.policies;
            ui.answer(&json(&policies), || text)
        }
    }
}

const fn to_proto(policy: PolicyName) -> v1::LockPolicy {
    match policy {
        PolicyName::Auto => v1::LockPolicy::Auto,
        PolicyName::Required => v1::LockPolicy::Required,
        PolicyName::Off => v1::LockPolicy::Off,
    }
}

fn json(policies: &[v1::PathPolicy]) -> PoliciesJson {
    PoliciesJson {
        schema: "p2psync.policies/1",
        policies: policies.iter().map(PolicyJson::from).collect(),
    }
}

fn render(policies: &[v1::PathPolicy]) -> String {
    if policies.is_empty() {
        return "No lock policies are set; locks are optional everywhere (auto)".to_owned();
    }
    let mut rows = vec![["PATH", "POLICY"].map(str::to_owned).to_vec()];
    let row = |rule: &v1::PathPolicy| vec![place_text(rule), label(rule.policy()).to_owned()];
    rows.extend(policies.iter().map(row));
    table(&rows).trim_end().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_holds_is_listed_by_path() {
        let rule = |path: &[u8], policy: v1::LockPolicy| v1::PathPolicy {
            path: path.to_vec(),
            policy: policy.into(),
        };
        let all = [
            rule(b"", v1::LockPolicy::Off),
            rule(b"a\x1b", v1::LockPolicy::Required),
        ];
        assert_eq!(
            render(&all),
            "PATH              POLICY\nthe whole folder  off\na\\x1b             required"
        );
        assert!(render(&[]).starts_with("No lock policies"));
    }
}
