use super::*;

/// A guard against hanging tests.
const PATIENCE: Duration = Duration::from_secs(60);

type Action = Box<dyn FnOnce() + Send>;

/// Runs its commands, and reports each step that has none.
struct Probe {
    due: Option<Instant>,
    steps: mpsc::Sender<(ThreadId, Instant)>,
}

impl Job for Probe {
    type Command = Action;

    fn step(&mut self, command: Option<Action>, _: &Receiver<Action>) -> ControlFlow<()> {
        self.due.take_if(|due| *due <= Instant::now());
        match command {
            Some(action) => action(),
            None => self
                .steps
                .send((thread::current().id(), Instant::now()))
                .unwrap_or_default(),
        }
        ControlFlow::Continue(())
    }

    fn due(&mut self) -> Option<Instant> {
        self.due
    }
}

fn probe(due: Option<Instant>) -> (Sender<Action>, Worker, Receiver<(ThreadId, Instant)>) {
    let (steps, seen) = mpsc::channel();
    let (sender, worker) = start("probe", |_| Probe { due, steps }).unwrap();
    (sender, worker, seen)
}

fn wait_until(is_reached: impl Fn() -> bool) {
    let began = Instant::now();
    while !is_reached() {
        assert!(began.elapsed() < PATIENCE);
        thread::sleep(Duration::from_millis(1));
    }
}

fn has_no_thread(worker: &Worker) -> bool {
    worker.0.lock().thread.is_none()
}

#[test]
fn an_idle_worker_has_no_thread_until_a_waker_or_a_command_starts_one() {
    let (sender, worker, steps) = probe(None);
    let first = steps.recv_timeout(PATIENCE).unwrap().0;
    wait_until(|| has_no_thread(&worker));
    worker.waker().wake();
    assert_ne!(steps.recv_timeout(PATIENCE).unwrap().0, first);
    wait_until(|| has_no_thread(&worker));
    let (done, is_done) = mpsc::channel();
    sender.send(Box::new(move || done.send(()).unwrap())).unwrap();
    is_done.recv_timeout(PATIENCE).unwrap();
    wait_until(|| has_no_thread(&worker));
    drop(sender);
    worker.join();
}

#[test]
fn no_wake_up_is_lost_while_the_thread_exits() {
    let (_sender, worker, steps) = probe(None);
    for round in 0..500 {
        steps.recv_timeout(PATIENCE).unwrap();
        (0..round * 20).for_each(|_| std::hint::spin_loop());
        worker.waker().wake();
    }
}

#[test]
fn a_hung_worker_does_not_delay_the_deadline_of_another() {
    let (hung, _worker, _steps) = probe(Some(Instant::now()));
    let (release, released) = mpsc::channel::<()>();
    hung.send(Box::new(move || released.recv().unwrap())).unwrap();
    let due = Instant::now() + Duration::from_millis(50);
    let (_sender, _other, steps) = probe(Some(due));
    while steps.recv_timeout(PATIENCE).unwrap().1 < due {}
    release.send(()).unwrap();
}

#[test]
fn queued_commands_run_in_order_before_the_worker_ends() {
    let (sender, worker, _steps) = probe(None);
    let (numbers, seen) = mpsc::channel();
    for number in 0..100 {
        let numbers = numbers.clone();
        sender
            .send(Box::new(move || numbers.send(number).unwrap()))
            .unwrap();
    }
    drop(sender);
    worker.join();
    assert!(seen.try_iter().eq(0..100));
}

#[test]
fn a_panic_ends_the_worker_and_later_commands_are_refused() {
    let (sender, worker, _steps) = probe(None);
    sender.send(Box::new(|| panic!("a bug"))).unwrap();
    worker.join();
    assert!(sender.send(Box::new(|| {})).is_err());
}
