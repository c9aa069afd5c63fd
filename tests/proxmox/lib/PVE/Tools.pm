# SPDX-License-Identifier: Apache-2.0
# A test double for the one function of Proxmox's PVE::Tools that the plugin calls.
package PVE::Tools;

use strict;
use warnings;

use File::Temp ();
use POSIX ();

# Runs a command without a shell, hands each line of its output to outfunc or errfunc, and dies if
# it fails. `input` and `output` name a descriptor, as '<&3' and '>&4'.
sub run_command {
    my ($command, %handlers) = @_;
    my %files = (outfunc => File::Temp->new, errfunc => File::Temp->new);
    my $child = fork // die "fork: $!\n";
    if (!$child) {
        POSIX::dup2(substr($handlers{input}, 2), 0) if $handlers{input};
        POSIX::dup2($handlers{output} ? substr($handlers{output}, 2) : fileno $files{outfunc}, 1);
        open STDERR, '>&', $files{errfunc} or die "dup: $!\n";
        exec { $command->[0] } @$command or die "exec $command->[0]: $!\n";
    }
    waitpid $child, 0;
    my $status = $?;
    for my $stream (sort keys %files) {
        my $file = $files{$stream};
        seek $file, 0, 0;
        while (my $line = <$file>) {
            chomp $line;
            $handlers{$stream} ? $handlers{$stream}->($line) : print {*STDERR} "$line\n";
        }
    }
    die "command '@$command' failed: wait status $status\n" if $status;
    return 0;
}

1;
