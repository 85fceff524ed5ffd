package pvecm

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"etcpve/cfs/cluster"
	"etcpve/cfs/join"
)

// probeWithin is how long a port may take to accept a connection.
const probeWithin = 10 * time.Second

// joinPort returns the port at which a host can be asked to join: the cluster's, or else the API's.
func joinPort(ctx context.Context, host string) (port string, err error) {
	for _, port := range []string{strconv.Itoa(cluster.Port), cluster.APIPort} {
		conn, e := (&net.Dialer{Timeout: probeWithin}).DialContext(ctx, "tcp", net.JoinHostPort(host, port))
		if e == nil {
			return port, conn.Close()
		}
		if err == nil {
			err = e
		}
	}
	return "", fmt.Errorf("%s answers neither as a cluster member nor on port %s; try its address on a link of the cluster: %w", host, cluster.APIPort, err)
}

// apiFingerprint returns the fingerprint of the certificate that an API shows, for an operator to compare.
func apiFingerprint(ctx context.Context, address string) (string, error) {
	dialer := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}} // only looked at: nothing is sent
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return join.Fingerprint(conn.(*tls.Conn).ConnectionState().PeerCertificates[0]), nil
}

// fetchInvitation logs in as root at the API with a fingerprint, and gets the join information.
func fetchInvitation(ctx context.Context, address, fingerprint, password string) (join.Information, error) {
	client := &http.Client{Timeout: answerWithin, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{
		InsecureSkipVerify: true, // replaced by the fingerprint: there is no authority to trust yet
		VerifyConnection: func(s tls.ConnectionState) error {
			if !strings.EqualFold(join.Fingerprint(s.PeerCertificates[0]), fingerprint) {
				return errors.New("the certificate does not match the expected fingerprint")
			}
			return nil
		},
	}}}
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	header := http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	post := func(path string, form url.Values, data any) error {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+address+"/api2/json/"+path, strings.NewReader(form.Encode()))
		if err != nil {
			return err
		}
		r.Header = header
		reply, err := client.Do(r)
		if err != nil {
			return err
		}
		defer reply.Body.Close()
		if reply.StatusCode != http.StatusOK {
			return errors.New(reply.Status) // the API gives its reason there
		}
		return json.NewDecoder(io.LimitReader(reply.Body, 1<<20)).Decode(&struct{ Data any }{data})
	}
	var login struct{ Ticket, CSRFPreventionToken string }
	if err := post("access/ticket", url.Values{"username": {"root@pam"}, "password": {password}}, &login); err != nil {
		return join.Information{}, fmt.Errorf("log in at %s: %w", address, err)
	}
	header.Set("Authorization", "PVEAuthCookie="+login.Ticket)
	header.Set("CSRFPreventionToken", login.CSRFPreventionToken)
	printed := ""
	if err := post("etcpve/invitation", nil, &printed); err != nil {
		return join.Information{}, fmt.Errorf("get the join information from %s: %w", address, err)
	}
	return join.ParseInformation(printed)
}
