//! Finds the default gateway in the kernel's routing table.

use std::net::Ipv4Addr;

/// Under `/proc/self`, since a service sees nothing else of `/proc` (`ProcSubset=pid`).
const ROUTES: &str = "/proc/self/net/route";
/// In the column of flags: the route is up, and leads through a router.
const THROUGH_ROUTER: u32 = 0x3;

/// Returns the router to which everything goes that has no way of its own.
#[must_use]
pub fn default_router() -> Option<Ipv4Addr> {
    best(&std::fs::read_to_string(ROUTES).ok()?)
}

/// Of several the kernel takes the one with the lowest metric.
fn best(table: &str) -> Option<Ipv4Addr> {
    let routes = table.lines().filter_map(default_route);
    routes.min_by_key(|(metric, _)| *metric).map(|(_, router)| router)
}

fn default_route(line: &str) -> Option<(u32, Ipv4Addr)> {
    let columns: Vec<&str> = line.split_ascii_whitespace().collect();
    let [_, destination, router, flags, _, _, metric, mask, ..] = *columns else {
        return None;
    };
    let hexadecimal = |text| u32::from_str_radix(text, 16).ok();
    let is_default = hexadecimal(destination)? == 0 && hexadecimal(mask)? == 0;
    if !is_default || hexadecimal(flags)? & THROUGH_ROUTER != THROUGH_ROUTER {
        return None;
    }
    // The kernel writes the bytes of an address as if they were a number of this machine.
    let router = Ipv4Addr::from(hexadecimal(router)?.to_ne_bytes());
    Some((metric.parse().ok()?, router))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str =
        "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n";

    fn route(destination: [u8; 4], router: [u8; 4], flags: &str, metric: u32, mask: [u8; 4]) -> String {
        let [destination, router, mask] = [destination, router, mask].map(u32::from_ne_bytes);
        format!("eth0\t{destination:08X}\t{router:08X}\t{flags}\t0\t0\t{metric}\t{mask:08X}\t0\t0\t0   \n")
    }

    #[test]
    fn the_router_is_that_of_the_best_default_route() {
        const ANY: [u8; 4] = [0; 4];
        let table = [
            HEADER.to_owned(),
            route(ANY, [192, 168, 2, 1], "0003", 600, ANY),
            route(ANY, [192, 168, 1, 1], "0003", 100, ANY),
            // What a VPN puts above the default route, a link without a router, and a route that is down.
            route(ANY, [10, 8, 0, 1], "0003", 0, [128, 0, 0, 0]),
            route(ANY, ANY, "0001", 0, ANY),
            route(ANY, [192, 168, 3, 1], "0002", 0, ANY),
            route([192, 168, 1, 0], ANY, "0001", 100, [255, 255, 255, 0]),
        ];
        assert_eq!(best(&table.concat()), Some([192, 168, 1, 1].into()));
        assert_eq!(best(HEADER), None);
        assert_eq!(best("a line that is none"), None);
    }
}
