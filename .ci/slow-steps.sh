# shellcheck shell=bash disable=SC2034 # rotation.sh uses these
# The steps of .ci/run that take turns, and the sources whose change makes each of them run at once.
# Sources are git pathspecs, in which `*` also matches slashes.

# Each group takes about the same time.
TURNS=("programs systemd" "releases" "web roles" "model samba transfer")

PYTHON_LAB="tests/system/twohosts.py tests/system/programs_group.py"
PACKAGE="tests/system/sdboot packaging systemd"

declare -A SOURCES=(
  [model]="tests/model tests/src/model* crates/core/src/lock*"
  [programs]="tests/system/suite-programs tests/system/programs_* tests/system/twohosts.py packaging/desktop
    crates/core/src/file_set* crates/folder/src/file_set* daemon/src/sync/history/git*"
  [releases]="tests/system/suite-releases tests/system/build-release tests/system/programs_sqlite.py $PYTHON_LAB
    tests/releases.txt proto/p2psync/peer crates/core/src crates/network crates/store crates/transfer"
  [roles]="crates/core/tests/roles* crates/core/src/access*"
  [samba]="tests/system/suite-samba tests/system/samba_* $PYTHON_LAB $PACKAGE crates/samba cli/src/commands/*samba*
    daemon/src/control/samba* daemon/src/sync/samba* daemon/src/sync/documents*"
  [systemd]="tests/system/suite-systemd tests/system/hook_receiver.py $PACKAGE crates/support/src/systemd*"
  [transfer]="tests/transfer crates/transfer crates/core/src/delta*"
  [web]="tests/system/suite-web tests/system/web_* $PYTHON_LAB crates/web crates/api"
)
