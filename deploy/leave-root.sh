# shellcheck shell=sh
# For scripts that are started with sudo, so that what they build and start belongs to the user.

# leave_root SECTIONS FOLDER SCRIPT [ARGUMENT...]: installs these sections of packages.txt, and runs SCRIPT in place of
# this shell as the user who called sudo. Returns at once if this is not root, or that user cannot write to the source
# tree, which is the working directory. FOLDER is the script's build folder.
leave_root() {
    [ "$(id -u)" -eq 0 ] && [ "$SUDO_USER" != root ] && sudo -u "$SUDO_USER" test -w "$PWD" || return 0
    # shellcheck disable=SC2086 # one word for each section
    [ -z "$1" ] || sh deploy/install-packages.sh $1
    # An earlier run as root may have left these.
    for left in "$2" build/try.log build/try.html; do
        [ ! -e "$left" ] || chown -hR "$SUDO_USER:" "$left"
    done
    [ ! -e build ] || chown -h "$SUDO_USER:" build
    shift 2
    echo "continuing as $SUDO_USER"
    exec sudo --preserve-env --set-home -u "$SUDO_USER" sh "$@"
}
