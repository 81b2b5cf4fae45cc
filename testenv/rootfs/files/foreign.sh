# Copies $layer to $to, and replaces the files of its packages by those for $arch. $below is the next layer, if there is
# one, and $root the lowest. apt works in the folder $apt. The arguments are patterns of files to leave out.
set -eu -o pipefail
native=$(dpkg --print-architecture)
relabel() { sed "s/^Architecture: $native\$/Architecture: $arch/" "$1/var/lib/dpkg/status"; }

rm -rf "$apt/archives"
trap 'rm -rf "$apt/archives"' EXIT
mkdir -p "$apt/lists/partial" "$apt/archives/partial" "$apt/none"
printf %s "$sources" >"$apt/sources.list"
if [ -n "$below" ]; then relabel "$below"; fi >"$apt/status"
export APT_CONFIG=$apt/config
cat >"$APT_CONFIG" <<END
APT { Architecture "$arch"; Architectures { "$arch"; }; Install-Recommends "false"; Sandbox::User "root"; };
Acquire::Languages "none";
Dir::State { lists "$apt/lists"; status "$apt/status"; extended_states "$apt/extended_states"; };
Dir::Cache "$apt";
Dir::Etc {
	parts "$apt/none"; sourcelist "$apt/sources.list"; sourceparts "$apt/none";
	preferences "$root/etc/apt/preferences.d/criu"; preferencesparts "$apt/none";
};
END
$fresh || apt-get -q update --error-on=any

# Each package that the layer installs or upgrades has its list there. The pattern passes over those that $arch lacks.
lists=("$layer"/var/lib/dpkg/info/*.list)
names=$(basename -a -s .list "${lists[@]}" | sed 's/:.*//; s/.*/?exact-name(&)/' | paste -sd,)
apt-get -qy --download-only install "?and(?or($names),?version(.))"

cp -a "$layer" "$to"
cd "$to"
grep -h ^/usr/ "${lists[@]}" | while read -r file; do
	if [ ! -d ".$file" ] || [ -L ".$file" ]; then printf '.%s\0' "$file"; fi
done | xargs -0 rm -f
rm -rf etc/ld.so.cache lib64 usr/lib64 usr/local/lib/drover-testbed/shim.so
for deb in "$apt"/archives/*.deb; do
	dpkg-deb --fsys-tarfile "$deb" |
		tar -x --keep-directory-symlink --anchored --exclude=./{etc,var,bin,sbin,lib} "${@/#/--exclude=.}"
done
if [ -f var/lib/dpkg/statoverride ]; then
	while read -r _ _ _ file; do
		if [ -f ".$file" ] && [ -f "$layer$file" ]; then
			chown --reference "$layer$file" ".$file"
			chmod --reference "$layer$file" ".$file"
		fi
	done <var/lib/dpkg/statoverride
fi
rm -f var/lib/dpkg/{arch,arch-native}
relabel "$layer" >var/lib/dpkg/status
for file in var/lib/dpkg/info/*:"$native".*; do
	if [ -e "$file" ]; then mv "$file" "${file/:$native./:$arch.}"; fi
done
