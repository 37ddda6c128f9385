//! Responses, redirects and refusals.

use axum::body::Body;
use axum::http::header::{CONTENT_TYPE, LOCATION};
use axum::http::{HeaderValue, Response, StatusCode};
use maud::Markup;
use p2p_sync_proto::action;
use p2p_sync_proto::v1::ActionPlace;
use p2p_sync_proto::v1::Explanation;
use tonic::Code;

/// The error response to a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) status: StatusCode,
    /// One or two sentences for the user.
    pub(crate) why: String,
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, why: impl Into<String>) -> Self {
        Self {
            status,
            why: why.into(),
        }
    }

    pub(crate) fn not_found() -> Self {
        Self::new(StatusCode::NOT_FOUND, "Page not found.")
    }
}

/// The commands that errors suggest, and the controls that do the same here.
const CONTROLS: [(&[&str], &str); 5] = [
    (
        &["folder", "move"],
        "To give the folder another location, open it and choose Locate folder",
    ),
    (&["folder", "add"], "To sync the directory, choose Add a folder"),
    (&["invite", "create"], "To send an invite, choose Add a device"),
    (&["ignore", "release"], "To publish it, share it under Activity"),
    (&["resume"], "Choose Resume"),
];

/// Returns the text of an error. It names controls in place of commands, and leaves out those that only show more.
pub(crate) fn error_text(status: &tonic::Status) -> String {
    let Explanation { sentence, actions } = Explanation::of(status);
    let for_page = |it: action::Action| {
        let words = match &it.arguments[..] {
            [flag, _, rest @ ..] if flag == "--folder" => rest,
            all => all,
        };
        let is_it = |command: &[&str]| words.iter().take(command.len()).eq(command);
        let control = CONTROLS
            .iter()
            .find(|(command, _)| it.place() != ActionPlace::OtherDevice && is_it(command));
        control.map_or(it, |(_, text)| action::advice(*text))
    };
    let shown = Vec::from_iter(actions.into_iter().filter(|it| !it.is_reference).map(for_page));
    action::text(&sentence, &shown, None)
}

impl From<tonic::Status> for Refusal {
    fn from(status: tonic::Status) -> Self {
        let code = match status.code() {
            Code::InvalidArgument => StatusCode::BAD_REQUEST,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            Code::FailedPrecondition | Code::Aborted | Code::AlreadyExists => StatusCode::CONFLICT,
            Code::Unavailable | Code::DeadlineExceeded => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(code, error_text(&status))
    }
}

/// The result of a view or an action.
#[derive(Debug)]
pub(crate) enum Reply {
    /// Content for the frame; `place` is the navigation entry that it belongs to.
    View {
        title: String,
        place: &'static str,
        view: Markup,
    },
    Raw(Response<Body>),
    /// A redirect to the view that shows the notice.
    Done {
        back: String,
        notice: String,
    },
}

impl Reply {
    pub(crate) fn view(title: impl Into<String>, place: &'static str, view: Markup) -> Self {
        let title = title.into();
        Self::View { title, place, view }
    }

    pub(crate) fn done(back: impl Into<String>, notice: impl Into<String>) -> Self {
        let (back, notice) = (back.into(), notice.into());
        Self::Done { back, notice }
    }
}

/// Returns a response with this content type.
pub(crate) fn typed(kind: &'static str, body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(body.into());
    let kind = HeaderValue::from_static(kind);
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

pub(crate) fn page_of(page: &Markup) -> Response<Body> {
    typed("text/html; charset=utf-8", page.0.clone())
}

pub(crate) type Answer = Result<Response<Body>, Refusal>;

/// Redirects to a view, which the browser requests with a GET.
pub(crate) fn to(view: &str) -> Answer {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SEE_OTHER;
    response.headers_mut().insert(LOCATION, header(view)?);
    Ok(response)
}

pub(crate) fn header(text: &str) -> Result<HeaderValue, Refusal> {
    HeaderValue::from_bytes(text.as_bytes()).map_err(|error| internal(&error))
}

pub(crate) fn internal(error: &dyn std::error::Error) -> Refusal {
    Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
}

/// Returns `next` if it stays on this site. Browsers read `//host` and `/\host` as another one.
pub(crate) fn local_path(next: &str) -> &str {
    let is_plain = next.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
    if is_plain && next.starts_with('/') && !next.starts_with("//") {
        next
    } else {
        "/"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signing_in_never_leads_to_another_site() {
        assert_eq!(local_path("/files?path=a%20b"), "/files?path=a%20b");
        for next in [
            "",
            "https://other.example",
            "//other.example",
            "/\\other.example",
            "/\t/other.example",
        ] {
            assert_eq!(local_path(next), "/");
        }
    }

    #[test]
    fn an_error_names_a_control_unless_its_command_is_for_another_device() {
        let text = |it| {
            error_text(&action::suggest(
                tonic::Status::aborted("No"),
                [it, action::see("peers")],
            ))
        };
        let invite = action::on_device("or", "--folder NAME invite create");
        assert_eq!(text(invite), "No. To send an invite, choose Add a device");
        assert_eq!(
            text(action::elsewhere("run there", "resume")),
            "No; run there: syncctl resume"
        );
    }
}
