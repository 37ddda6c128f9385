//! Deadlines that callers set (`grpc-timeout`): a call that exceeds its deadline ends with `DEADLINE_EXCEEDED`, as gRPC
//! demands. The transport enforces them, too, a moment later, but with `CANCELLED`, which means that the caller gave
//! up.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::time::Instant;
use tonic::codegen::http::{HeaderMap, Request, Response};
use tower::{Layer, Service};

use super::status::from_error;
use crate::sync::api::ControlError;

/// Puts [`Timed`] around the services.
#[derive(Debug, Clone, Copy)]
pub(super) struct DeadlineLayer;

impl<S> Layer<S> for DeadlineLayer {
    type Service = Timed<S>;

    fn layer(&self, inner: S) -> Timed<S> {
        Timed { inner }
    }
}

/// Services that answer in time.
#[derive(Debug, Clone)]
pub(super) struct Timed<S> {
    inner: S,
}

impl<S, A, B> Service<Request<A>> for Timed<S>
where
    S: Service<Request<A>, Response = Response<B>>,
    S::Future: Send + 'static,
    B: Default,
{
    type Response = Response<B>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<B>, S::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<A>) -> Self::Future {
        // From now on, and not from the first look at the answer, which would be after the transport's own deadline.
        let deadline = allowed(request.headers()).and_then(|allowed| Instant::now().checked_add(allowed));
        let answer = self.inner.call(request);
        match deadline {
            None => Box::pin(answer),
            Some(deadline) => Box::pin(async move {
                let timed_out = |_| Ok(from_error(&ControlError::TimedOut).into_http());
                tokio::time::timeout_at(deadline, answer)
                    .await
                    .unwrap_or_else(timed_out)
            }),
        }
    }
}

/// Reads how long the caller waits: up to eight digits and a unit. What is no such time is none.
fn allowed(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let is_number = (1..=8).contains(&number.len()) && number.bytes().all(|byte| byte.is_ascii_digit());
    let number: u64 = number.parse().ok().filter(|_| is_number)?;
    match unit {
        "H" => Some(Duration::from_secs(number * 3_600)),
        "M" => Some(Duration::from_secs(number * 60)),
        "S" => Some(Duration::from_secs(number)),
        "m" => Some(Duration::from_millis(number)),
        "u" => Some(Duration::from_micros(number)),
        "n" => Some(Duration::from_nanos(number)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use tonic::{Code, Status};

    use super::*;

    #[tokio::test]
    async fn a_late_answer_is_deadline_exceeded_and_not_cancelled() {
        let never = tower::service_fn(|_: Request<()>| std::future::pending::<Result<Response<()>, ()>>());
        let request = |time: &str| Request::builder().header("grpc-timeout", time).body(()).unwrap();
        let answer = DeadlineLayer.layer(never).call(request("5m")).await.unwrap();
        let status = Status::from_header_map(answer.headers()).unwrap();
        assert_eq!(status.code(), Code::DeadlineExceeded);
        let quick = tower::service_fn(|_: Request<()>| std::future::ready(Ok::<_, ()>(Response::new(()))));
        let answer = DeadlineLayer.layer(quick).call(request("5S")).await.unwrap();
        assert!(Status::from_header_map(answer.headers()).is_none());
    }

    #[test]
    fn a_deadline_is_eight_digits_and_a_unit_at_most() {
        let read = |text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert("grpc-timeout", text.parse().unwrap());
            allowed(&headers)
        };
        assert_eq!(read("5S"), Some(Duration::from_secs(5)));
        assert_eq!(read("99999999H"), Some(Duration::from_secs(99_999_999 * 3_600)));
        assert_eq!(read("250m"), Some(Duration::from_millis(250)));
        for bad in ["", "S", "5", "+5S", "123456789S", "5s", "5 S"] {
            assert_eq!(read(bad), None, "{bad}");
        }
        assert_eq!(allowed(&HeaderMap::new()), None);
    }
}
