//! A rename stays one operation when installs into its directory happen in the same moment.

use super::{Group, each_timing};

impl Group {
    /// Returns the paths of a device's files, without their contents.
    fn names(&self, device: usize) -> Vec<String> {
        let tree = self.tree(device);
        let names = tree.split(' ').filter_map(|file| file.split('=').next());
        names.map(str::to_owned).collect()
    }
}

#[test]
fn a_rename_during_installs_into_the_directory_is_a_move() {
    for delay in (0..400).step_by(20) {
        each_timing(|group| {
            group.play(&format!(
                "0 rm a/s; rest; 0 offline; 1 offline; 0 write a/x 3; 1 write a/x 4; rest; \
                 0 online & 1 online & wait {delay} & 2 mv-late a b"
            ));
            let tree = group.tree(2);
            assert_eq!(group.names(2), ["b/x", "b/x~"], "{delay} ms: {tree}");
            assert!(tree.contains("=3") && tree.contains("=4"), "{delay} ms: {tree}");
            group.all_have(&tree);
        });
    }
}
