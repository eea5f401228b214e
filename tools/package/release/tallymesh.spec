# Packs the directory %%{tree}, which tools/release has made. The scripts are those of the Debian package.
%global debug_package %{nil}
%global __os_install_post %{nil}
%global _build_id_links none
%global _binary_payload w6.gzdio

Name: tallymesh
Version: %{project_version}
Release: 1
Summary: %{project_summary}
License: Apache-2.0
AutoReqProv: no
Requires(post): /usr/sbin/useradd /usr/sbin/groupadd /usr/bin/install

%description
%{project_summary}.
The package has its own libraries; tallymesh.spdx.json lists their licences.

%install
mkdir -p %{buildroot}
cp -a '%{tree}' %{buildroot}/usr

%post
set -- configure
%include %{scripts}/postinst

%preun
if [ "$1" = 0 ]; then set -- remove; fi
%include %{scripts}/prerm

%postun
%include %{scripts}/postrm

%files
/usr/bin/*
/usr/lib/tallymesh
/usr/lib/systemd/system/*
/usr/share/bash-completion/completions/*
/usr/share/zsh/vendor-completions/*
/usr/share/tallymesh
/usr/share/man/man?/*
/usr/share/doc/tallymesh
