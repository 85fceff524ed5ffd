package access

import (
	"etcpve/agents/kit/method"
)

// TunnelTicket lets a caller from another cluster connect to a socket of a migration.
func (a *Authenticator) TunnelTicket(caller, socket string) (string, error) {
	b, err := tunnelTo(caller, socket)
	if err != nil {
		return "", err
	}
	return a.BoundTicket(b)
}

// VerifyTunnelTicket returns why a ticket is not good for that.
func (a *Authenticator) VerifyTunnelTicket(ticket, caller, socket string) error {
	b, err := tunnelTo(caller, socket)
	if err != nil {
		return err
	}
	return a.VerifyBoundTicket(ticket, b)
}

func tunnelTo(caller, socket string) (Binding, error) {
	who, err := ParseCaller(caller)
	return Binding{Purpose: Tunnel, Caller: who, Path: "/socket/" + socket}, err
}

// As returns a call with the name and the present rights of a caller.
func (a *Authenticator) As(caller string) (*method.Call, error) {
	who, err := ParseCaller(caller)
	if err != nil {
		return nil, err
	}
	rules, err := a.Rules()
	return &method.Call{Caller: who, Rights: rules}, err
}
