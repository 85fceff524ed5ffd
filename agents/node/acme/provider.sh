# Add or remove a TXT record with a DNS provider of acme.sh: bash -c THIS PATH/acme.sh setup|teardown API DOMAIN
# shellcheck disable=SC1090 shell=bash
pve_function=dns_$2_add pve_script=${0%/*}/dnsapi/dns_$2.sh pve_record=_acme-challenge.$3
[ "$1" = setup ] || pve_function=dns_$2_rm
read -r pve_text
while read -r pve_line; do
	[[ $pve_line =~ ^([A-Za-z_][A-Za-z0-9_]*)=(.*)$ ]] || continue
	export "${BASH_REMATCH[1]}=${BASH_REMATCH[2]}"
done

# Providers save their credentials in these files.
pve_home=$(mktemp -d) && cd "$pve_home" || exit
trap 'rm -rf "$pve_home"' EXIT
export HOME=$pve_home LE_WORKING_DIR=$pve_home DOMAIN_CONF=$pve_home/domain.conf
touch account.conf domain.conf

. "$0" _initpath
. "$pve_script"
"$pve_function" "$pve_record" "$pve_text"
