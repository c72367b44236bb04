# build-rpm.sh provides the files, their list and the version. rpm derives the requirements of libraries from the program.

# RHEL refuses MD5 in FIPS mode. The number 8 stands for SHA-256.
%global _binary_filedigest_algorithm 8
%global _build_id_links none
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1
%global __requires_exclude_from ^/usr/share/

Name: edgenode
Version: %{edgenode_version}
Release: 1
Summary: Peer-to-peer cache for Go modules and container images
# No license has been declared. THIRD-PARTY-NOTICES.md has the licenses of the third-party software.
License: NOASSERTION
AutoProv: no
Requires: ca-certificates, coreutils, grep, sed, systemd >= 247
Recommends: bash-completion, git-core, tzdata

%description
A Go module proxy and a container registry mirror with a content-addressed
store. It keeps serving cached content when the upstream is unreachable.
Upgrade this package with dnf; edgenode's upgrades by rollout need the Debian
package.

# In an upgrade, the files of the previous version are still installed.
%pre
if [ -x /usr/lib/edgenode/maintain ]; then /usr/lib/edgenode/maintain before-upgrade; fi

# Only this scriptlet runs after the obsolete files of a previous version are gone. A first installation has no node to restart.
%posttrans
/usr/lib/edgenode/maintain after-upgrade

# The argument is the number of versions that stay installed.
%preun
if [ "$1" = 0 ]; then /usr/lib/edgenode/maintain before-removal; fi

%postun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then systemctl --system daemon-reload >/dev/null || true; fi

%files -f %{edgenode_files}
%defattr(-,root,root,-)
