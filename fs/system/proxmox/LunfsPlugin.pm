# SPDX-License-Identifier: Apache-2.0
# The Proxmox VE storage type `lunfs`: a directory on a mounted lunfs volume, shared by all nodes.
#
# It is Proxmox's directory storage, plus snapshots, rollback and linked clones of raw disks, which
# are lunfs clones. Other formats and content types are left to the base class.
#
#     images/100/vm-100-disk-0.raw                      a disk
#     images/100/vm-100-disk-0.raw.snapshots/NAME.raw   its snapshots; Proxmox does not list them
#
# QEMU gets a VM's raw disk as a block export where the node has them, and as a file elsewhere.
# Activating a disk takes no lock, because both hosts have it open during a live migration.
# Proxmox's daemons run with taint checks, and the order of arguments differs between methods.
package PVE::Storage::Custom::LunfsPlugin;    ## no critic (RequireFilenameMatchesPackage)

use strict;
use warnings;

use Cwd qw(abs_path);
use Errno qw(EACCES EAGAIN EBUSY EEXIST ENOENT);
use Fcntl qw(F_WRLCK O_DIRECTORY O_RDONLY O_RDWR SEEK_SET);
use File::Basename qw(dirname);
use IO::Handle;
use IO::Select;
use JSON::PP qw(decode_json encode_json);
use List::Util qw(first min);
use POSIX ();
use Time::HiRes ();

use PVE::Tools ();

use parent qw(PVE::Storage::DirPlugin);

my $API_VERSION_MAX = 15;
my $F_OFD_SETLK     = 37;
my $CLOSE_WAIT_S    = 10;
my $HEALTH_WAIT_S   = 2;    # covers `lunfs restart`
my $STATUS_WAIT_S   = 8;
my $DISK_MODE       = oct 640;    # as Proxmox's tasks create disks
my $DEVICE_LINKS    = '/run/lunfs-proxmox';
my $TPM_BYTES_MAX   = 4 << 20;    # as Proxmox allocates the state of a TPM

# A stream with snapshots begins with this. Other storages take it for a size that no disk can have.
my $STREAM_MAGIC         = "lunfs1:\xff";
my $STREAM_INDEX_BYTES_MAX = 1 << 20;

# The places in the result of parse_volname.
my $VOLUME_TYPE    = 0;
my $VOLUME_IS_BASE = 5;
my $VOLUME_FORMAT  = 6;

# Where each feature of a raw disk applies: the disk itself, a template's disk, a snapshot.
my %RAW_FEATURES = (
    snapshot   => { current => 1, snap => 1 },
    clone      => { current => 1, base => 1, snap => 1 },
    template   => { current => 1 },
    copy       => { current => 1, base => 1, snap => 1 },
    sparseinit => { current => 1, base => 1 },
    rename     => { current => 1 },
);

# --- the host ------------------------------------------------------------------------------------

sub _now { return Time::HiRes::clock_gettime(Time::HiRes::CLOCK_MONOTONIC()) }

# Repeats `attempt` until it returns something true, for at most that long.
sub _retry {
    my ($seconds, $attempt) = @_;
    my $deadline = _now() + $seconds;
    my $result   = $attempt->();
    while (!$result && _now() < $deadline) {
        Time::HiRes::sleep(0.1);
        $result = $attempt->();
    }
    return $result;
}

# A hash before the arguments has Proxmox's options `input` or `output`.
sub _run_lunfs {
    my @arguments = @_;
    my ($output, @errors) = ('');
    my %streams = ref $arguments[0] ? %{ shift @arguments } : (outfunc => sub { $output .= "$_[0]\n" });
    my $is_done = eval {
        PVE::Tools::run_command(['lunfs', @arguments], %streams, errfunc => sub { push @errors, $_[0] });
        1;
    };
    return $output if $is_done;
    my $cause = @errors ? join('; ', @errors) : $@;
    chomp $cause;
    die "$cause\n";
}

# The mount point of the volume that has the path, or nothing. Reads only the mount table: any
# access to a suspended volume would block.
sub _find_mount {
    my ($path) = @_;
    open(my $table, '<', '/proc/self/mounts') or die "cannot read the mount table: $!\n";
    my @lines = <$table>;
    close $table;
    my ($longest, $found) = (-1, undef);
    for my $line (@lines) {
        my (undef, $point, $type) = split / /, $line;
        $point =~ s/\\([0-7]{3})/chr oct $1/ge;
        $point =~ s{/\z}{};
        next if index("$path/", "$point/") != 0 || length $point < $longest;
        ($longest, $found) = (length $point, $type eq 'fuse.lunfs' ? $point : undef);
    }
    return defined $found ? ($found =~ /\A(.*)\z/s)[0] : undef;
}

sub _is_on_lunfs {
    my ($path) = @_;
    $path =~ s{/+}{/}g;
    return 1 if $path !~ m{/\.\.?(?:/|\z)} && defined _find_mount($path);
    $path = dirname($path) while !-e $path && $path ne dirname($path);
    return defined _find_mount(abs_path($path) // '/');
}

# In a child that may hang. It must keep none of its caller's pipes and locks open. They are
# replaced and not closed: Perl counts its handles, and would never close a number that is reused.
sub _answer_and_exit {
    my ($pipe, $work) = @_;
    my $null = POSIX::open('/dev/null', O_RDWR);
    POSIX::dup2($null, $_) for grep { $_ != fileno $pipe && -l "/proc/self/fd/$_" } _list_directory('/proc/self/fd');
    my $answer = eval { +{ results => [$work->()] } } // { error => "$@" };
    print {$pipe} encode_json($answer);
    $pipe->flush;
    return POSIX::_exit(0);
}

# Returns the results of `work`, or dies in time. Proxmox's own helper waits for a child that it has
# killed, which a request to a stalled volume can outlast. So this one is left to init.
sub _in_time {
    my ($storeid, $work) = @_;
    pipe my $reader, my $writer or die "cannot create a pipe: $!\n";
    my $group = fork // die "cannot start a process: $!\n";
    if (!$group) {
        POSIX::setsid();
        my $child = fork;
        POSIX::_exit(0) if !defined $child || $child;
        eval { _answer_and_exit($writer, $work); 1 } or POSIX::_exit(1);
        POSIX::_exit(0);
    }
    close $writer;
    waitpid $group, 0;
    my ($text, $deadline) = ('', _now() + $STATUS_WAIT_S);
    while ((my $left = $deadline - _now()) > 0) {
        next if !IO::Select->new($reader)->can_read($left) || (sysread($reader, $text, 4096, length $text) // 1);
        my $answer = eval { decode_json($text) } // { error => "storage '$storeid': its check has failed\n" };
        die $answer->{error} if $answer->{error};    ## no critic (RequireCarping)
        return @{ $answer->{results} };
    }
    kill 'KILL', -$group;
    die "storage '$storeid' has not answered within $STATUS_WAIT_S s: see `lunfs nodes`\n";
}

sub _sync_directory {
    my ($path) = @_;
    sysopen(my $directory, $path, O_RDONLY | O_DIRECTORY) or die "cannot open '$path': $!\n";
    $directory->sync or die "cannot write '$path' to the LUN: $!\n";
    close $directory;
    return;
}

sub _make_directory {
    my ($path) = @_;
    return if -d $path;
    _make_directory(dirname($path));
    mkdir $path or $! == EEXIST or die "cannot create '$path': $!\n";
    return;
}

# The names in a directory, untainted; none if it does not exist.
sub _list_directory {
    my ($path) = @_;
    if (opendir(my $directory, $path)) {
        return map { /\A(?!\.\.?\z)(.+)\z/s } readdir $directory;
    }
    die "cannot read '$path': $!\n" if $! != ENOENT;
    return;
}

sub _remove_file {
    my ($path) = @_;
    unlink $path or $! == ENOENT or die "cannot remove '$path': $!\n";
    return;
}

sub _rename {
    my ($old, $new) = @_;
    rename $old, $new or die "cannot rename '$old' to '$new': $!\n";
    _sync_directory(dirname($new));
    return;
}

# The clone appears under its name complete or not at all, and never replaces a file.
sub _clone {
    my ($source, $target, $is_writable, $permissions) = @_;
    _make_directory(dirname($target));
    if (!eval { _run_lunfs('clone', '--', $source, $target); 1 }) {
        chomp(my $cause = $@);
        rmdir dirname($target);
        die "$cause\n";
    }
    my $mode = $permissions // (stat $target)[2] // die "cannot read the mode of '$target': $!\n";
    $mode = $is_writable ? $mode | oct 200 : $mode & ~oct 222;
    chmod $mode & oct(7777), $target or die "cannot set the mode of '$target': $!\n";

    # A snapshot's modification time is the time when it was taken.
    utime undef, undef, $target or die "cannot set the time of '$target': $!\n";
    return;
}

# Returns a handle whose lock conflicts with QEMU's image lock on every node, or nothing if the
# file is locked or another rollback has replaced it since it was opened. Proxmox's build of QEMU
# takes that lock only when asked to, but a block export always makes the open fail.
sub _try_lock {
    my ($path) = @_;
    sysopen(my $file, $path, O_RDWR) or $! == EBUSY or die "cannot open '$path': $!\n";
    return if !defined fileno $file;
    my $whole_file = pack 's s x4 q q i x4', F_WRLCK, SEEK_SET, 0, 0, 0;
    if (!fcntl($file, $F_OFD_SETLK, $whole_file)) {
        die "cannot lock '$path': $!\n" if $! != EAGAIN && $! != EACCES;
        return;
    }
    return if ((stat $file)[1] // 0) != ((stat $path)[1] // -1);
    return $file;
}

# The lock of a QEMU that has just exited is released a moment later, so this waits.
sub _lock_unused {
    my ($path) = @_;
    return _retry($CLOSE_WAIT_S, sub { _try_lock($path) })
        || die "cannot roll back '$path': the disk is in use; stop the VM first\n";
}

# --- names ---------------------------------------------------------------------------------------

sub _is_raw_disk {
    my ($class, $volname) = @_;
    my @volume = $class->parse_volname($volname);
    return $volume[$VOLUME_TYPE] eq 'images' && $volume[$VOLUME_FORMAT] eq 'raw';
}

sub _snapshot_directory {
    my ($class, $scfg, $volname) = @_;
    return $class->filesystem_path($scfg, $volname) . '.snapshots';
}

sub _snapshot_path {
    my ($class, $scfg, $volname, $snap) = @_;
    $snap //= '';
    my ($name) = $snap =~ /\A(\w[\w.-]{0,199})\z/a
        or die "invalid snapshot name '$snap': use up to 200 letters, digits, '_', '.' and '-'\n";
    return $class->_snapshot_directory($scfg, $volname) . "/$name.raw";
}

sub _existing_snapshot {
    my ($class, $scfg, $volname, $snap) = @_;
    my $path = $class->_snapshot_path($scfg, $volname, $snap);
    die "snapshot '$snap' of '$volname' does not exist\n" if !-f $path;
    return $path;
}

sub _new_snapshot {
    my ($class, $scfg, $volname, $snap) = @_;
    my $path = $class->_snapshot_path($scfg, $volname, $snap);
    die "snapshot '$snap' of '$volname' already exists\n" if -e $path;
    return $path;
}

sub filesystem_path {
    my ($class, $scfg, $volname, $snap) = @_;
    return $class->SUPER::filesystem_path($scfg, $volname) if !length($snap // '');
    return $class->SUPER::filesystem_path($scfg, $volname, $snap)
        if !$class->_is_raw_disk($volname);
    my (undef, @owner_and_type) = $class->SUPER::filesystem_path($scfg, $volname);
    my $path = $class->_snapshot_path($scfg, $volname, $snap);
    return wantarray ? ($path, @owner_and_type) : $path;
}

# --- block exports -------------------------------------------------------------------------------

# Templates are immutable, and Proxmox rewrites cloud-init and state files while they are attached.
sub _can_be_exported {
    my ($class, $volname) = @_;
    return $class->_is_raw_disk($volname) && $volname =~ m{/vm-\d+-disk-\d+[.]raw\z};
}

sub _device_link {
    my ($storeid, $volname) = @_;
    my ($name) = "$storeid:$volname" =~ s{/}{_}gr =~ /\A([\w.:-]+)\z/a;
    return defined $name ? "$DEVICE_LINKS/$name" : undef;
}

# The disk's export on this node, as `lunfs export list` describes it, or nothing.
sub _find_export {
    my ($storeid, $scfg, $volname) = @_;
    my $link = _device_link($storeid, $volname);
    return if !defined $link || !-l $link;
    my $list = decode_json(_run_lunfs('export', 'list', '--json', '--', $scfg->{path}));
    return first { ($_->{block} // '') eq $link } @{ $list->{exports} };
}

# False if the export stays, because its device is in use. It may end by itself meanwhile.
sub _delete_unused_export {
    my ($storeid, $scfg, $volname) = @_;
    my $export = _find_export($storeid, $scfg, $volname) or return 1;
    return 0 if $export->{connected};
    my $link = _device_link($storeid, $volname);
    return 1 if eval { _run_lunfs('export', 'delete', "--block=$link", '--', $scfg->{path}); 1 };
    chomp(my $cause = $@);
    die "$cause\n" if !_retry($CLOSE_WAIT_S, sub { !_find_export($storeid, $scfg, $volname) });
    return 1;
}

# Proxmox does not always wait for the end of a QEMU.
sub _delete_export {
    my ($storeid, $scfg, $volname) = @_;
    _retry($CLOSE_WAIT_S, sub { _delete_unused_export($storeid, $scfg, $volname) })
        or die "'$volname': the disk is in use; stop the VM first\n";
    return;
}

# Proxmox uses a disk here only if its VM is dead elsewhere, or is on its way, and then this does nothing.
sub _release {
    my ($class, $scfg, $volname) = @_;
    return if !$class->_can_be_exported($volname);
    my $path = $class->filesystem_path($scfg, $volname);
    return eval { _run_lunfs('export', 'release', '--', $path) };    # a failure shows when the disk is opened
}

# Returns the device's link, or nothing if the file serves better on this node.
sub _ensure_export {
    my ($class, $storeid, $scfg, $volname, $is_efi_disk) = @_;
    my $link = _device_link($storeid, $volname) // return;
    my $path = $class->filesystem_path($scfg, $volname);
    my ($inode, $size) = (stat $path)[1, 7] or die "cannot read '$path': $!\n";

    # An unused export may be about to end, or have a disk that was replaced or resized since.
    if (!_delete_unused_export($storeid, $scfg, $volname)) {
        my $export = _find_export($storeid, $scfg, $volname);
        return $link if $export && $export->{inode} == $inode;
        _delete_export($storeid, $scfg, $volname);
    }

    # Only its size marks the state of a TPM. swtpm may cut it during a backup, whose reads would then fail.
    return if $size % 512 || ($size <= $TPM_BYTES_MAX && !$is_efi_disk);
    return if !decode_json(_run_lunfs('info', '--json', '--', $scfg->{path}))->{block_exports};
    _make_directory($DEVICE_LINKS);
    my @options = ("--block=$link", qw(--migratable --no-image-lock --transient --json));
    return $link if decode_json(_run_lunfs('export', 'create', @options, '--', $path))->{resizable} // 1;
    _delete_export($storeid, $scfg, $volname);    # ublk before Linux 6.16
    return;
}

# Only QEMU's disks come through here. Containers and tools use the file that `path` names.
sub qemu_blockdev_options {
    my ($class, @arguments) = @_;
    my ($scfg, $storeid, $volname, undef, $options) = @arguments;
    if (!$options->{'snapshot-name'} && $class->_can_be_exported($volname)) {
        my $link;
        my @disk = ($storeid, $scfg, $volname, $options->{hints}{'efi-disk'});
        eval { $link = ($scfg->{'lunfs-block'} // 1) && $class->_ensure_export(@disk); 1 }
            or print {*STDERR} "lunfs: '$volname' is served through the mount: $@";
        return { driver => 'host_device', filename => $link } if $link;

        # The VM may come from a block export. If that does not end, the attachment fails.
        my $path = $class->filesystem_path($scfg, $volname);
        eval { _run_lunfs('export', 'await', '--', $path); 1 } or print {*STDERR} "lunfs: $@";
    }
    return $class->SUPER::qemu_blockdev_options(@arguments);
}

sub activate_volume {
    my ($class, @arguments) = @_;
    my (undef, $scfg, $volname, $snap) = @arguments;
    $class->_release($scfg, $volname) if !$snap;
    return $class->SUPER::activate_volume(@arguments);
}

# Proxmox calls this too early, not at all, or for a running VM. An export that stays ends by itself.
sub deactivate_volume {
    my ($class, @arguments) = @_;
    my ($storeid, $scfg, $volname, $snap) = @arguments;
    eval { $snap || _delete_unused_export($storeid, $scfg, $volname); 1 } or print {*STDERR} "lunfs: $@";
    return $class->SUPER::deactivate_volume(@arguments);
}

# --- the storage ---------------------------------------------------------------------------------

# Proxmox refuses a version above its own, and warns about one below it.
sub api {
    my $host_version = PVE::Storage->can('APIVER');
    return min($API_VERSION_MAX, $host_version ? $host_version->() : ());
}

sub type { return 'lunfs' }

sub plugindata {
    my @contents = qw(images rootdir vztmpl iso backup snippets import none);
    return {
        content => [{ map { $_ => 1 } @contents }, { images => 1, rootdir => 1 }],
        format  => [{ raw => 1, qcow2 => 1, vmdk => 1 }, 'raw'],
        'sensitive-properties' => {},
    };
}

# Each property may be declared by one storage type only, and the directory type has the others.
sub properties {
    return {
        'lunfs-block' => {
            description => 'Give raw disks to QEMU as block devices where the node has lunfs-dkms or ublk.',
            type        => 'boolean',
            default     => 1,
        },
    };
}

sub options {
    my ($class) = @_;
    my %options = %{ $class->SUPER::options() };
    delete $options{'snapshot-as-volume-chain'};
    return { %options, 'lunfs-block' => { optional => 1 } };
}

sub check_config {
    my ($class, $storeid, $config, $is_whole, @rest) = @_;
    my $checked = $class->SUPER::check_config($storeid, $config, $is_whole, @rest);
    $checked->{shared} //= 1 if $is_whole;
    return $checked;
}

# Proxmox asks all storages from one process, so these three never wait for long.
sub check_connection {
    my ($class, $storeid, $scfg) = @_;
    my $mount = _find_mount($scfg->{path}) // return 1;    # activate_storage says what is wrong
    my $state = '';
    my $is_running = sub {
        eval { _run_lunfs({ outfunc => sub { $state = $_[0] } }, 'health', '--', $mount); 1 };
    };
    return 1 if _retry($HEALTH_WAIT_S, $is_running) || $state !~ /\A(?:waiting|stalled|joining|dead)\b/;
    die "the volume at '$mount' is $state: see `lunfs nodes`\n";
}

# Without the check, disks would be created on the root file system below the empty mount point.
sub activate_storage {
    my ($class, $storeid, $scfg, @rest) = @_;
    my $activate = sub {
        die "unable to activate storage '$storeid': '$scfg->{path}' is not on a mounted lunfs volume; "
            . "mount the volume on this node, or run `lunfs doctor`\n"
            if !_is_on_lunfs($scfg->{path});
        $class->SUPER::activate_storage($storeid, $scfg, @rest);
        return;
    };
    return _in_time($storeid, $activate);
}

sub status {
    my ($class, $storeid, $scfg, @rest) = @_;
    my $ask = sub { _is_on_lunfs($scfg->{path}) ? $class->SUPER::status($storeid, $scfg, @rest) : () };
    return map { ($_ // '') =~ /\A([\d.e+]+)\z/ } _in_time($storeid, $ask);
}

sub get_identity {
    my ($class, $scfg) = @_;
    my $uuid = decode_json(_run_lunfs('info', '--json', '--', $scfg->{path}))->{uuid} // '';
    my ($identity) = $uuid =~ /\A([0-9a-f-]{36})\z/
        or die "`lunfs info` reports no UUID for '$scfg->{path}'\n";
    return $identity;
}

# --- disks ---------------------------------------------------------------------------------------

sub volume_has_feature {
    my ($class, @arguments) = @_;
    my (undef, $feature, undef, $volname, $snap, $is_running) = @arguments;
    return $class->SUPER::volume_has_feature(@arguments) if !$class->_is_raw_disk($volname);
    my $is_base = ($class->parse_volname($volname))[$VOLUME_IS_BASE];

    # Proxmox would clone a running guest's disks one by one, without stopping it.
    return if $feature eq 'clone' && $is_running && !$snap;
    my $places = $RAW_FEATURES{$feature} // {};
    return $places->{ $snap ? 'snap' : $is_base ? 'base' : 'current' };
}

# The base class would create the directory, but never list it, because the format is not offered.
sub alloc_image {
    my ($class, @arguments) = @_;
    my ($storeid, undef, undef, $format) = @arguments;
    die "storage '$storeid' does not support container volumes of size 0: give the disk a size\n"
        if ($format // '') eq 'subvol';
    return $class->SUPER::alloc_image(@arguments);
}

# The new disk does not depend on its source, so its name does not mention it.
sub clone_image {
    my ($class, @arguments) = @_;
    my ($scfg, $storeid, $volname, $vmid, $snap) = @arguments;
    return $class->SUPER::clone_image(@arguments) if !$class->_is_raw_disk($volname);
    my $source =
          $snap
        ? $class->_existing_snapshot($scfg, $volname, $snap)
        : $class->filesystem_path($scfg, $volname);
    my $clone = "$vmid/" . $class->find_free_diskname($storeid, $scfg, $vmid, 'raw', 1);
    _clone($source, scalar $class->filesystem_path($scfg, $clone), 1, $DISK_MODE);
    return $clone;
}

# Snapshots go first: after an interruption the disk is still listed and can be removed again.
sub free_image {
    my ($class, @arguments) = @_;
    my ($storeid, $scfg, $volname) = @arguments;
    if ($class->_is_raw_disk($volname)) {
        _delete_export($storeid, $scfg, $volname);
        my $directory = $class->_snapshot_directory($scfg, $volname);
        _remove_file("$directory/$_") for _list_directory($directory);
        rmdir $directory or $! == ENOENT or die "cannot remove '$directory': $!\n";
    }
    return $class->SUPER::free_image(@arguments);
}

sub _move_snapshots {
    my ($class, $scfg, $old_volname, $new_volname) = @_;
    my $old = $class->_snapshot_directory($scfg, $old_volname);
    _rename($old, $class->_snapshot_directory($scfg, $new_volname)) if -d $old;
    return;
}

sub rename_volume {
    my ($class, @arguments) = @_;
    my ($scfg, $storeid, $volname) = @arguments;
    _delete_export($storeid, $scfg, $volname);
    my $volid = $class->SUPER::rename_volume(@arguments);
    $class->_move_snapshots($scfg, $volname, $volid =~ s/\A[^:]+://r);
    return $volid;
}

sub create_base {
    my ($class, @arguments) = @_;
    my ($storeid, $scfg, $volname) = @arguments;
    _delete_export($storeid, $scfg, $volname);
    my $base = $class->SUPER::create_base(@arguments);
    $class->_move_snapshots($scfg, $volname, $base);
    return $base;
}

sub volume_resize {
    my ($class, @arguments) = @_;
    my ($scfg, $storeid, $volname, $size, $is_running, $snap) = @arguments;
    die "cannot resize snapshot '$snap' of '$volname': snapshots are read-only\n" if $snap;

    # QEMU grows a file by itself, but only takes note of a block device's new size.
    my $export = $is_running && _find_export($storeid, $scfg, $volname);
    if ($export && $export->{connected}) {
        my $path = $class->filesystem_path($scfg, $volname);
        _run_lunfs('export', 'resize', "--size=$size", '--', $path);
        return 1;
    }
    _delete_export($storeid, $scfg, $volname);
    $class->_release($scfg, $volname);
    return $class->SUPER::volume_resize(@arguments);
}

# --- snapshots -----------------------------------------------------------------------------------

sub volume_qemu_snapshot_method {
    my ($class, undef, undef, $volname) = @_;
    return ($class->parse_volname($volname))[$VOLUME_FORMAT] eq 'qcow2' ? 'qemu' : 'storage';
}

# A container's file system is mounted on the host, and has unwritten data in the page cache.
sub volume_snapshot_needs_fsfreeze { return 1 }

sub volume_snapshot {
    my ($class, @arguments) = @_;
    my ($scfg, undef, $volname, $snap) = @arguments;
    return $class->SUPER::volume_snapshot(@arguments) if !$class->_is_raw_disk($volname);
    my $path = $class->_new_snapshot($scfg, $volname, $snap);
    _clone(scalar $class->filesystem_path($scfg, $volname), $path, 0);
    return;
}

# Any snapshot will do: none depends on another.
sub volume_rollback_is_possible {
    my ($class, @arguments) = @_;
    my ($scfg, undef, $volname, $snap) = @arguments;
    return $class->SUPER::volume_rollback_is_possible(@arguments)
        if !$class->_is_raw_disk($volname);
    $class->_existing_snapshot($scfg, $volname, $snap);
    return 1;
}

# One rename replaces the disk, so an interruption leaves the old content or the new.
sub volume_snapshot_rollback {
    my ($class, @arguments) = @_;
    my ($scfg, $storeid, $volname, $snap) = @arguments;
    return $class->SUPER::volume_snapshot_rollback(@arguments) if !$class->_is_raw_disk($volname);
    my $snapshot = $class->_existing_snapshot($scfg, $volname, $snap);
    my $disk     = $class->filesystem_path($scfg, $volname);
    my $staged   = dirname($snapshot) . '/rollback.partial';
    _delete_export($storeid, $scfg, $volname);
    $class->_release($scfg, $volname);
    my $lock = -e $disk ? _lock_unused($disk) : undef;
    _remove_file($staged);
    _clone($snapshot, $staged, 1);
    _rename($staged, $disk);
    close $lock if $lock;
    return;
}

# A missing snapshot is not an error, so that Proxmox can repeat an interrupted deletion.
sub volume_snapshot_delete {
    my ($class, @arguments) = @_;
    my ($scfg, undef, $volname, $snap) = @arguments;
    return $class->SUPER::volume_snapshot_delete(@arguments) if !$class->_is_raw_disk($volname);
    my $path = $class->_snapshot_path($scfg, $volname, $snap);
    _remove_file($path);
    _remove_file(dirname($path) . '/rollback.partial');
    rmdir dirname($path);
    return;
}

sub rename_snapshot {
    my ($class, $scfg, undef, $volname, @names) = @_;
    die "cannot rename a snapshot of '$volname': it is not a raw disk\n"
        if !$class->_is_raw_disk($volname);
    my $old = $class->_existing_snapshot($scfg, $volname, $names[0]);
    _rename($old, $class->_new_snapshot($scfg, $volname, $names[1]));
    return;
}

sub volume_snapshot_info {
    my ($class, @arguments) = @_;
    my ($scfg, undef, $volname) = @arguments;
    return $class->SUPER::volume_snapshot_info(@arguments) if !$class->_is_raw_disk($volname);
    my $directory = $class->_snapshot_directory($scfg, $volname);
    my (%info, %taken);
    for my $name (map { /\A(.+)\.raw\z/s } _list_directory($directory)) {
        my ($inode, $size, $time) = (Time::HiRes::stat("$directory/$name.raw"))[1, 7, 9] or next;
        $info{$name}  = { id => "$inode-$time", timestamp => int $time, 'virtual-size' => $size };
        $taken{$name} = $time;
    }
    my $order = 0;
    $info{$_}{order} = $order++ for sort { $taken{$a} <=> $taken{$b} } keys %info;
    return \%info;
}

# --- export and import ---------------------------------------------------------------------------
#
# Proxmox has a fixed list of stream formats, and no other storage offers raw+size with snapshots.
# Ours is: $STREAM_MAGIC, a 32-bit length, a JSON list of {name, time} with the oldest snapshot
# first, and then a `lunfs delta` for each of these and for the disk, from the one before it.

sub _has_own_stream {
    my ($class, $volname, $base_snapshot, $with_snapshots) = @_;
    return $with_snapshots && !defined $base_snapshot && $class->_is_raw_disk($volname);
}

sub volume_export_formats {
    my ($class, @arguments) = @_;
    my (undef, undef, $volname, $snap, @base_and_with) = @arguments;
    return 'raw+size' if !defined $snap && $class->_has_own_stream($volname, @base_and_with);
    return $class->SUPER::volume_export_formats(@arguments);
}

sub volume_import_formats {
    my ($class, @arguments) = @_;
    my (undef, undef, $volname, undef, @base_and_with) = @arguments;
    return 'raw+size' if $class->_has_own_stream($volname, @base_and_with);
    return $class->SUPER::volume_import_formats(@arguments);
}

sub volume_export {
    my ($class, @arguments) = @_;
    my ($scfg, $storeid, $stream, $volname, $format, $snap, $base_snapshot, $wanted) = @arguments;
    return $class->SUPER::volume_export(@arguments)
        if $format ne 'raw+size' || defined $snap || !$class->_has_own_stream($volname, $base_snapshot, $wanted);
    my $info  = $class->volume_snapshot_info($scfg, $storeid, $volname);
    my @names = ref $wanted ? @$wanted : sort { $info->{$a}{order} <=> $info->{$b}{order} } keys %$info;
    my @paths = map { $class->_existing_snapshot($scfg, $volname, $_) } @names;
    my $index = encode_json([map { { name => $names[$_], time => (Time::HiRes::stat($paths[$_]))[9] } } keys @names]);
    my $head  = pack 'a8 V/a', $STREAM_MAGIC, $index;
    (syswrite($stream, $head) // -1) == length $head or die "cannot write the stream: $!\n";
    my @base;

    for my $path (@paths, scalar $class->filesystem_path($scfg, $volname)) {
        _run_lunfs({ output => '>&' . fileno $stream }, 'delta', 'send', @base, '--', $path);
        @base = ("--base=$path");
    }
    return;
}

sub _read_exactly {
    my ($stream, $count) = @_;
    my $bytes = '';
    while (length $bytes < $count) {
        sysread($stream, $bytes, $count - length $bytes, length $bytes) or die "the stream is cut short\n";
    }
    return $bytes;
}

sub _read_index {
    my ($stream) = @_;
    my ($magic, $length) = unpack 'a8 V', _read_exactly($stream, 12);
    die "the stream was not exported from a lunfs storage with its snapshots\n" if $magic ne $STREAM_MAGIC;
    my $index = $length <= $STREAM_INDEX_BYTES_MAX && eval { decode_json(_read_exactly($stream, $length)) };
    die "the stream's list of snapshots is damaged\n"
        if ref $index ne 'ARRAY' || grep { ref ne 'HASH' || ($_->{time} // '') !~ /\A\d+(?:[.]\d+)?\z/a } @$index;
    return @$index;
}

sub _receive_states {
    my ($class, $scfg, $stream, $volname, @snapshots) = @_;
    my $disk  = $class->filesystem_path($scfg, $volname);
    my @apply = ({ input => '<&' . fileno $stream }, 'delta', 'apply', '--', $disk);
    truncate $disk, 0 and chmod $DISK_MODE, $disk or die "cannot prepare '$disk': $!\n";
    for my $snapshot (@snapshots) {
        my $path = $class->_new_snapshot($scfg, $volname, $snapshot->{name});
        my ($time) = $snapshot->{time} =~ /(.+)/;
        _run_lunfs(@apply);
        _clone($disk, $path, 0);
        Time::HiRes::utime($time, $time, $path) or die "cannot set the time of '$path': $!\n";
    }
    _run_lunfs(@apply);
    return;
}

sub volume_import {
    my ($class, @arguments) = @_;
    my ($scfg, $storeid, $stream, $volname, $format, undef, @rest) = @arguments;
    my ($base_snapshot, $with_snapshots, $may_rename) = @rest;
    return $class->SUPER::volume_import(@arguments)
        if $format ne 'raw+size' || !$class->_has_own_stream($volname, $base_snapshot, $with_snapshots);
    my (undef, $name, $vmid) = $class->parse_volname($volname);
    if (-e $class->filesystem_path($scfg, $volname)) {
        die "volume '$volname' already exists\n" if !$may_rename;
        $name = undef;
    }
    my @snapshots = _read_index($stream);
    $volname = $class->alloc_image($storeid, $scfg, $vmid, 'raw', $name, 1);
    return "$storeid:$volname" if eval { $class->_receive_states($scfg, $stream, $volname, @snapshots); 1 };
    chomp(my $cause = $@);
    eval { $class->free_image($storeid, $scfg, $volname, 0, 'raw'); 1 } or print {*STDERR} "lunfs: $@";
    die "$cause\n";
}

1;
