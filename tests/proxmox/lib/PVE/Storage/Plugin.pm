# SPDX-License-Identifier: Apache-2.0
# A test double for Proxmox's storage base class. It has the same method names, argument orders,
# units and file layout, and supports snapshots only inside qcow2 files.
package PVE::Storage::Plugin;

use strict;
use warnings;

use File::Glob ();
use File::Basename qw(dirname);
use File::Path qw(make_path);

use PVE::Tools ();

my $DISK = qr{((vm|base)-[\w.-]+[.](raw|qcow2|vmdk))};

sub _run {
    my @command = @_;
    my $output  = '';
    PVE::Tools::run_command(\@command, outfunc => sub { $output .= "$_[0]\n" });
    return $output;
}

sub parse_volname {
    my (undef, $volname) = @_;
    if (my ($name) = $volname =~ m{\Aiso/([^/]+[.]iso)\z}) {
        return ('iso', $name, undef, undef, undef, undef, 'raw');
    }
    my ($base_vmid, $base, $vmid, $name, $prefix, $format) =
        $volname =~ m{\A(?:(\d+)/(base-[\w.-]+)/)?(\d+)/$DISK\z}
        or die "unable to parse volume name '$volname'\n";
    return ('images', $name, $vmid, $base, $base_vmid, $prefix eq 'base' || undef, $format);
}

sub filesystem_path {
    my ($class, $scfg, $volname, $snap) = @_;
    my ($type, $name, $vmid, @rest) = $class->parse_volname($volname);
    die "no snapshots in this format\n" if defined $snap && $rest[-1] ne 'qcow2';
    my $path = $scfg->{path} . ($type eq 'iso' ? '/template/iso/' : "/images/$vmid/") . $name;
    return wantarray ? ($path, $vmid, $type) : $path;
}

sub path {
    my ($class, $scfg, $volname, undef, $snap) = @_;
    return $class->filesystem_path($scfg, $volname, $snap);
}

sub qemu_blockdev_options {
    my ($class, $scfg, $storeid, $volname, @version_and_options) = @_;
    my $snap = $version_and_options[1]{'snapshot-name'};
    return { driver => 'file', filename => scalar $class->path($scfg, $volname, $storeid, $snap) };
}

sub check_connection { return 1 }

sub activate_volume {
    my ($class, $storeid, $scfg, $volname, $snap) = @_;
    die "volume '$storeid:$volname' does not exist\n" if !-e $class->filesystem_path($scfg, $volname, $snap);
    return;
}

sub map_volume {
    my ($class, $storeid, $scfg, $volname, $snap) = @_;
    return scalar $class->path($scfg, $volname, $storeid, $snap);
}

sub deactivate_volume { return }

# Of a raw disk. With snapshots the base class has no format for it.
sub volume_export_formats { my @arguments = @_; return $arguments[6] ? () : 'raw+size' }
sub volume_import_formats { my @arguments = @_; return $arguments[6] ? () : 'raw+size' }

sub status {
    my (undef, undef, $scfg) = @_;
    my $figures = _run(qw(df -B1), '--output=size,avail,used', $scfg->{path});
    return ($figures =~ /(\d+) +(\d+) +(\d+)$/, 1);
}

sub list_images {
    my (undef, $storeid, $scfg, $vmid) = @_;
    my @names = map { m{/images/(\d+/[^/]+[.](?:raw|qcow2|vmdk))\z} }
        File::Glob::bsd_glob("$scfg->{path}/images/" . ($vmid // '*') . '/*');
    return [map { { volid => "$storeid:$_" } } @names];
}

sub find_free_diskname {
    my ($class, $storeid, $scfg, $vmid, @format_and_suffix) = @_;
    my %used = map { $_->{volid} =~ /-disk-(\d+)[.]/ ? ($1 => 1) : () }
        @{ $class->list_images($storeid, $scfg, $vmid) };
    my $number = 0;
    $number++ while $used{$number};
    return "vm-$vmid-disk-$number" . ($format_and_suffix[1] ? ".$format_and_suffix[0]" : '');
}

sub alloc_image {
    my ($class, $storeid, $scfg, @disk) = @_;
    my ($vmid, $format, $name, $size_kib) = @disk;
    $name ||= $class->find_free_diskname($storeid, $scfg, $vmid, $format, 1);
    my $path = $class->filesystem_path($scfg, "$vmid/$name");
    make_path(dirname($path));
    _run(qw(qemu-img create -f), $format, $path, "${size_kib}K");
    return "$vmid/$name";
}

sub free_image {
    my ($class, undef, $scfg, $volname, $is_base) = @_;
    my $path = $class->filesystem_path($scfg, $volname);
    _run(qw(chattr -i), $path) if $is_base;
    unlink $path or die "unlink $path: $!\n";
    rmdir dirname($path);
    return;
}

sub create_base {
    my ($class, undef, $scfg, $volname) = @_;
    my $base = $volname =~ s{/vm-}{/base-}r;
    my ($old, $new) = map { scalar $class->filesystem_path($scfg, $_) } $volname, $base;
    rename $old, $new or die "rename $old: $!\n";
    chmod oct(444), $new;
    _run(qw(chattr +i), $new);
    return $base;
}

sub clone_image {
    my ($class, $scfg, $storeid, $volname, $vmid) = @_;
    my $clone = "$volname/$vmid/" . $class->find_free_diskname($storeid, $scfg, $vmid, 'qcow2', 1);
    my $path  = $class->filesystem_path($scfg, $clone);
    make_path(dirname($path));
    _run(qw(qemu-img create -f qcow2 -F), $volname =~ /[.](\w+)\z/, '-b', "../$volname", $path);
    return $clone;
}

sub rename_volume {
    my ($class, $scfg, $storeid, $volname, @target) = @_;
    my ($vmid, $name) = @target;
    $name ||= $class->find_free_diskname($storeid, $scfg, $vmid, $volname =~ /[.](\w+)\z/, 1);
    my ($old, $new) = map { scalar $class->filesystem_path($scfg, $_) } $volname, "$vmid/$name";
    make_path(dirname($new));
    die "$new exists\n" if -e $new;
    rename $old, $new or die "rename $old: $!\n";
    return "$storeid:$vmid/$name";
}

sub volume_resize {
    my ($class, $scfg, undef, $volname, @size_and_running) = @_;
    return 1 if $size_and_running[1];
    my $path = $class->filesystem_path($scfg, $volname);
    _run(qw(qemu-img resize -f), $volname =~ /[.](\w+)\z/, $path, $size_and_running[0]);
    return;
}

sub _qcow2_snapshot {
    my ($option, $class, $scfg, undef, @volname_and_snap) = @_;
    my $path = PVE::Storage::Plugin::filesystem_path($class, $scfg, @volname_and_snap[0, 1]);
    _run(qw(qemu-img snapshot), $option, $volname_and_snap[1], $path);
    return;
}

sub volume_snapshot             { my @arguments = @_; return _qcow2_snapshot('-c', @arguments) }
sub volume_snapshot_rollback    { my @arguments = @_; return _qcow2_snapshot('-a', @arguments) }
sub volume_snapshot_delete      { my @arguments = @_; return _qcow2_snapshot('-d', @arguments) }
sub volume_rollback_is_possible { return 1 }

sub volume_has_feature {
    my (undef, undef, $feature, undef, $volname) = @_;
    return $feature eq 'snapshot' && $volname =~ /[.]qcow2\z/ ? 1 : undef;
}

1;
