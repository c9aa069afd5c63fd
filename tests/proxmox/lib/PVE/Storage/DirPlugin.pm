# SPDX-License-Identifier: Apache-2.0
# A test double for Proxmox's directory storage: its configuration, and a base directory that is
# created on activation.
package PVE::Storage::DirPlugin;

use strict;
use warnings;

use File::Path qw(make_path);
use POSIX ();

use parent qw(PVE::Storage::Plugin);

sub _names {
    return (qw(path shared content format nodes),
        PVE::Storage::APIVER() >= 12 ? 'snapshot-as-volume-chain' : ());
}

sub properties {
    return { map { $_ => { type => 'string' } } _names() };
}

sub options {
    return { map { $_ => { optional => $_ ne 'path' } } _names() };
}

sub check_config {
    my ($class, undef, $config) = @_;
    $class->options->{$_} or die "unexpected property '$_'\n" for keys %$config;
    return {%$config};
}

# As Proxmox does, it reads a child's answer to the end of a pipe.
sub activate_storage {
    my (undef, undef, $scfg) = @_;
    pipe my $reader, my $writer or die "pipe: $!\n";
    POSIX::_exit(0) if !(fork // die "fork: $!\n");
    close $writer;
    sysread $reader, my $answer, 1;
    wait;
    make_path("$scfg->{path}/images", "$scfg->{path}/template/iso");
    return;
}

1;
