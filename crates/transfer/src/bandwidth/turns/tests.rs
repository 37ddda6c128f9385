use proptest::prelude::*;

use super::*;

/// A stream that always has more to send, and wakes late.
struct Greedy {
    who: (DeviceId, StreamId),
    own_limit: Option<Speed>,
    /// Milliseconds after its turn at which it wakes, over and over.
    late: Vec<u64>,
    slice: Slice,
    turns: usize,
}

/// What passed: when, of whom, how many bytes.
type Passed = Vec<(Duration, DeviceId, u64)>;

/// Runs greedy streams for a time.
fn run(speed: Option<Speed>, streams: &mut [Greedy], until: Duration) -> Passed {
    let (mut turns, mut passed) = (Turns::default(), Passed::new());
    for stream in &mut *streams {
        stream.slice = turns.next(stream.who, (speed, stream.own_limit), Duration::ZERO);
    }
    loop {
        let wakes = |stream: &Greedy| {
            let late = stream.late[stream.turns % stream.late.len()];
            stream.slice.at + Duration::from_millis(late)
        };
        let next = streams.iter_mut().min_by_key(|stream| wakes(stream)).unwrap();
        let now = wakes(next).max(passed.last().map_or(Duration::ZERO, |(at, ..)| *at));
        if now >= until {
            return passed;
        }
        passed.push((now, next.who.0, next.slice.bytes as u64));
        next.turns += 1;
        next.slice = turns.next(next.who, (speed, next.own_limit), now);
    }
}

fn greedy(device: u8, stream: StreamId, own_limit: Option<Speed>, late: Vec<u64>) -> Greedy {
    Greedy {
        who: (DeviceId::new([device; 32]), stream),
        own_limit,
        late,
        slice: Slice {
            bytes: 0,
            at: Duration::ZERO,
        },
        turns: 0,
    }
}

fn sum<'a>(passed: impl IntoIterator<Item = &'a (Duration, DeviceId, u64)>) -> u64 {
    passed.into_iter().map(|(.., bytes)| bytes).sum()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn a_limit_is_kept_and_used_up_and_devices_have_equal_shares(
        speed in 50_000u64..50_000_000,
        devices in proptest::collection::vec(1u64..4, 1..6),
        late in proptest::collection::vec(0u64..30, 1..20),
    ) {
        let speed = Speed(speed);
        let mut streams: Vec<Greedy> = Vec::new();
        for (device, count) in devices.iter().enumerate() {
            for _ in 0..*count {
                let (id, mut late) = (streams.len() as u64, late.clone());
                let first = streams.len() % late.len();
                late.rotate_left(first);
                streams.push(greedy(device as u8, id, None, late));
            }
        }
        let passed = run(Some(speed), &mut streams, Duration::from_secs(20));
        let all = sum(&passed) as f64 / 20.0 / speed.bytes() as f64;
        prop_assert!((0.97..1.03).contains(&all), "{all}");
        // In every second, too.
        for start in (0..19_000).step_by(250).map(Duration::from_millis) {
            let second = start..start + Duration::from_secs(1);
            let part = sum(passed.iter().filter(|(at, ..)| second.contains(at)));
            let most = speed.bytes() as f64 * 1.15 + streams.len() as f64 * *SLICE.start() as f64;
            prop_assert!(part as f64 <= most, "{part} of {speed} from {start:?} on");
        }
        let fair = sum(&passed) as f64 / devices.len() as f64;
        for device in 0..devices.len() {
            let own = DeviceId::new([device as u8; 32]);
            let share = sum(passed.iter().filter(|(_, of, _)| *of == own)) as f64 / fair;
            prop_assert!((0.8..1.25).contains(&share), "{device} of {devices:?}: {share}");
        }
    }

    #[test]
    fn a_devices_own_limit_is_used_up_and_leaves_the_rest_to_the_others(
        own in 50_000u64..500_000,
        others in 1u8..8,
    ) {
        let (own, all) = (Speed(own), Speed(4_000_000));
        let mut streams = vec![greedy(0, 0, Some(own), vec![0, 3])];
        streams.extend((1..=others).map(|other| greedy(other, other.into(), None, vec![1, 0, 2])));
        let passed = run(Some(all), &mut streams, Duration::from_secs(20));
        let slow = sum(passed.iter().filter(|(_, of, _)| *of == DeviceId::new([0; 32])));
        let used = slow as f64 / 20.0 / own.bytes() as f64;
        prop_assert!((0.96..1.03).contains(&used), "{used}");
        let used = sum(&passed) as f64 / 20.0 / all.bytes() as f64;
        prop_assert!((0.97..1.03).contains(&used), "{used}");
    }
}

#[test]
fn after_a_pause_little_more_than_the_limit_passes() {
    let (speed, who) = (Speed(1_000_000), (DeviceId::new([1; 32]), 1));
    let mut turns = Turns::default();
    let minute = Duration::from_secs(60);
    let mut at_once = 0;
    loop {
        let slice = turns.next(who, (Some(speed), None), minute);
        if slice.at > minute {
            break;
        }
        at_once += slice.bytes;
    }
    assert!((100_000..=120_000).contains(&at_once), "{at_once}");
}

#[test]
fn many_streams_at_the_lowest_limit_each_get_a_turn_before_anybody_gives_up() {
    let mut turns = Turns::default();
    let last = (0..100).map(|stream| {
        let device = DeviceId::new([stream; 32]);
        turns.next(
            (device, stream.into()),
            (Some(super::super::LOWEST), None),
            Duration::ZERO,
        )
    });
    assert!(last.last().unwrap().at < Duration::from_secs(10));
}

#[test]
fn a_device_whose_streams_have_ended_is_forgotten_once_its_turn_is_over() {
    let (device, own) = (DeviceId::new([1; 32]), Some(Speed(50_000)));
    let mut turns = Turns::default();
    let first = turns.next((device, 1), (None, own), Duration::from_secs(1));
    turns.ended(device, 1, Duration::from_secs(1));
    let second = turns.next((device, 2), (None, own), Duration::from_secs(1));
    assert!(second.at > first.at, "another stream does not begin anew");
    turns.ended(device, 2, Duration::from_secs(2));
    assert!(turns.devices.is_empty());
}
