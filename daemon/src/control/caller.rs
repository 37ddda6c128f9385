//! Authenticates and authorizes callers of the control API.
//!
//! A layer around all services ([`CheckLayer`]) authorizes each call, and logs the caller unless the call is
//! read-only. Read-only methods are marked in the `.proto` files; all others are restricted to root, the
//! daemon's user and its group.
//!
//! `SO_PEERCRED` gives the peer's user and primary group but no supplementary groups, so membership is looked
//! up through NSS, which includes directory services such as LDAP.

use std::task::{Context, Poll};

use futures::future::{Either, Ready, ready};
pub(crate) use p2p_sync_daemon_api::Reach;
pub(crate) use p2p_sync_daemon_api::caller::{Caller, require_own_user};
use p2p_sync_platform::users::{group_id, groups_of};
use p2p_sync_proto::method::Method;
use tonic::Status;
use tonic::codegen::http::{Request, Response};
use tower::{Layer, Service};

use super::status::{not_permitted, reads_only};

/// The users and groups that may call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Access {
    /// The daemon's own user.
    pub own_uid: u32,
    /// The name of a group whose members may call too.
    pub group: Option<String>,
    /// The name of a group whose members may call what only reads.
    pub read_only_group: Option<String>,
}

impl Access {
    /// Returns the access of a daemon that runs as the current user.
    #[must_use]
    pub(crate) fn current(group: Option<String>, read_only_group: Option<String>) -> Self {
        Self {
            own_uid: p2p_sync_platform::users::user_id(),
            group,
            read_only_group,
        }
    }

    /// Returns the rights of a peer. Blocks while the user database is queried.
    #[must_use]
    pub(crate) fn reach(&self, uid: u32, gid: u32) -> Reach {
        if uid == 0 || uid == self.own_uid {
            return Reach::Everything;
        }
        if self.group.is_none() && self.read_only_group.is_none() {
            return Reach::Nothing;
        }
        let mut groups = groups_of(uid).unwrap_or_else(|error| {
            tracing::warn!(%error, uid, "Cannot look up the groups of a caller");
            Vec::new()
        });
        groups.push(gid);
        self.reach_by(|name| {
            group_id(name)
                .ok()
                .flatten()
                .is_some_and(|id| groups.contains(&id))
        })
    }

    fn reach_by(&self, is_member: impl Fn(&str) -> bool) -> Reach {
        let is_in = |group: &Option<String>| group.as_deref().is_some_and(&is_member);
        match (is_in(&self.group), is_in(&self.read_only_group)) {
            (true, _) => Reach::Everything,
            (false, true) => Reach::Reads,
            (false, false) => Reach::Nothing,
        }
    }
}

/// Methods of other packages that only read: whether the daemon serves, and what it can be asked.
const READING_PACKAGES: [&str; 2] = ["/grpc.health.v1.Health/", "/grpc.reflection."];

/// Lets a call through whose caller may make it; logs who makes one that does more than read.
fn check(caller: Option<&Caller>, path: &str) -> Result<(), Status> {
    let Some(caller) = caller.filter(|caller| caller.reach != Reach::Nothing) else {
        let (uid, pid) = (
            caller.map(|caller| caller.uid),
            caller.and_then(|caller| caller.pid),
        );
        tracing::warn!(uid, pid, "Refused a caller on the control socket");
        return Err(not_permitted());
    };
    let method = Method::of_path(path);
    let reads = method.map_or_else(
        || READING_PACKAGES.iter().any(|package| path.starts_with(package)),
        |method| method.reads,
    );
    if reads {
        return Ok(());
    }
    let (uid, pid, call) = (caller.uid, caller.pid, method.map(Method::name));
    if caller.reach == Reach::Reads {
        tracing::warn!(call, uid, pid, "Denied a request from a read-only user");
        return Err(reads_only(call));
    }
    // An unknown method changes nothing. The Samba bridge reports every second, and is logged when it subscribes.
    if let Some(call) = call.filter(|call| *call != "ReportOpenFiles") {
        tracing::info!(call, uid, pid, "Control request");
    }
    Ok(())
}

/// Puts [`Checked`] around the services.
#[derive(Debug, Clone, Copy)]
pub(super) struct CheckLayer;

impl<S> Layer<S> for CheckLayer {
    type Service = Checked<S>;

    fn layer(&self, inner: S) -> Checked<S> {
        Checked { inner }
    }
}

/// Services whose every call is checked first.
#[derive(Debug, Clone)]
pub(super) struct Checked<S> {
    inner: S,
}

impl<S, A, B> Service<Request<A>> for Checked<S>
where
    S: Service<Request<A>, Response = Response<B>>,
    B: Default,
{
    type Response = Response<B>;
    type Error = S::Error;
    type Future = Either<Ready<Result<Response<B>, S::Error>>, S::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<A>) -> Self::Future {
        match check(request.extensions().get::<Caller>(), request.uri().path()) {
            Ok(()) => Either::Right(self.inner.call(request)),
            Err(refusal) => Either::Left(ready(Ok(refusal.into_http()))),
        }
    }
}

#[cfg(test)]
mod tests {
    use nix::unistd::{Gid, Group, User};
    use tonic_types::StatusExt as _;

    use super::*;

    #[test]
    fn root_and_the_daemons_user_may_call_without_a_group() {
        let access = Access {
            own_uid: 1000,
            group: None,
            read_only_group: None,
        };
        assert_eq!(access.reach(0, 0), Reach::Everything);
        assert_eq!(access.reach(1000, 5), Reach::Everything);
        assert_eq!(access.reach(1001, 1000), Reach::Nothing);
    }

    #[test]
    fn members_of_the_read_only_group_reach_less_unless_they_are_in_the_other_too() {
        let access = |group: &str, read_only: &str| Access {
            own_uid: 5,
            group: Some(group.to_owned()),
            read_only_group: Some(read_only.to_owned()),
        };
        let reach = |groups: &[&str]| access("staff", "guests").reach_by(|name| groups.contains(&name));
        assert_eq!(reach(&["staff"]), Reach::Everything);
        assert_eq!(reach(&["guests"]), Reach::Reads);
        assert_eq!(reach(&["guests", "staff"]), Reach::Everything);
        assert_eq!(reach(&["other"]), Reach::Nothing);
    }

    #[test]
    fn membership_comes_from_the_user_database_or_the_process() {
        const UNKNOWN: u32 = 3_999_999;
        let access = |gid| Access {
            own_uid: 0,
            group: Group::from_gid(gid).unwrap().map(|group| group.name),
            read_only_group: None,
        };
        let nobody = User::from_name("nobody").unwrap().unwrap();
        let (own, other) = (access(nobody.gid), access(Gid::from_raw(0)));
        assert_eq!(own.reach(nobody.uid.as_raw(), UNKNOWN), Reach::Everything);
        assert_eq!(own.reach(UNKNOWN, nobody.gid.as_raw()), Reach::Everything);
        assert_eq!(own.reach(UNKNOWN, UNKNOWN), Reach::Nothing);
        assert_eq!(other.reach(nobody.uid.as_raw(), UNKNOWN), Reach::Nothing);
    }

    #[test]
    fn each_caller_may_call_what_it_reaches_and_nobody_without_credentials_anything() {
        let reading = [
            "/p2psync.v1.ControlService/GetStatus",
            "/p2psync.v1.ControlService/Watch",
            "/p2psync.v1.LedgerService/FollowEvents",
            "/grpc.health.v1.Health/Check",
            "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
        ];
        let more = [
            "/p2psync.v1.ControlService/Pause",
            "/p2psync.v1.ControlService/ReadVersion",
            "/p2psync.v1.RecoveryService/ShowRecovery",
            "/p2psync.v1.ControlService/Unknown",
            "/unknown.Service/GetStatus",
            "",
        ];
        let reason = |reach: Option<Reach>, path: &str| {
            let caller = reach.map(|reach| Caller {
                uid: 5,
                pid: None,
                reach,
            });
            let refusal = check(caller.as_ref(), path).err()?;
            assert_eq!(refusal.code(), tonic::Code::PermissionDenied);
            Some(refusal.get_details_error_info()?.reason)
        };
        for path in reading.into_iter().chain(more) {
            for stranger in [None, Some(Reach::Nothing)] {
                assert_eq!(
                    reason(stranger, path).as_deref(),
                    Some("CALLER_NOT_PERMITTED"),
                    "{path}"
                );
            }
            assert_eq!(reason(Some(Reach::Everything), path), None, "{path}");
        }
        for path in reading {
            assert_eq!(reason(Some(Reach::Reads), path), None, "{path}");
        }
        for path in more {
            assert_eq!(
                reason(Some(Reach::Reads), path).as_deref(),
                Some("CALLER_READS_ONLY"),
                "{path}"
            );
        }
    }
}
