# SPDX-License-Identifier: Apache-2.0
# A test double for the part of Proxmox's PVE::Storage that loads a custom plugin. The environment
# variable PVE_API sets the host's API version.
package PVE::Storage;

use strict;
use warnings;

use PVE::Storage::DirPlugin ();

sub APIVER { return $ENV{PVE_API} // 15 }

# Returns the plugin's class, or dies where Proxmox would refuse it or warn about it.
sub load {
    my ($file) = @_;
    my $class = 'PVE::Storage::Custom::LunfsPlugin';
    require $file;
    die "not a storage plugin\n" if !$class->isa('PVE::Storage::Plugin');
    die "plugin has API " . $class->api . ", the host " . APIVER . "\n" if $class->api != APIVER;
    my $declared = PVE::Storage::DirPlugin->properties;
    $declared->{$_} and die "duplicate property '$_'\n" for keys %{ $class->properties };
    $declared = { %$declared, %{ $class->properties } };
    $declared->{$_} or die "undefined property '$_'\n" for keys %{ $class->options };
    return $class;
}

1;
