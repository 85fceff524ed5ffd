package methods

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"etcpve/agents/access/factor"
	"etcpve/agents/kit/method"
	"etcpve/cfs/format/schema"
	"etcpve/cfs/format/user"
)

func (d domain) factorMethods() []method.Method {
	const of, at = " /access/tfa/{userid}", " /access/tfa/{userid}/{id}"
	see := either(self, d.over("", "User.Modify", "Sys.Audit"))
	change := both(onlyRoot, either(self, d.over("", "User.Modify")))
	confirmed := schema.Keys{"password": schema.Text().Long(64).Short(5).Help("Your own current password, to confirm the change. root does not need to give it.")}
	description := schema.Keys{"description": schema.Text().Long(255).Help("A label that identifies this second factor.")}
	return []method.Method{
		{At: "GET /access/tfa", Text: "List the users and their second factors for two-factor authentication (TFA).", Do: d.listFactors, Below: "userid"},
		{At: "GET" + of, Text: "List the second factors of a user.", Do: d.factorsOf, Authorize: see, Below: "id"},
		{At: "POST" + of, Text: "Add a second factor for a user, after verifying that it works.", For: method.People, Authorize: change, Do: d.addFactor,
			Keys: confirmed.With(description).With(schema.Keys{
				"type":      schema.Choice("totp", "u2f", "webauthn", "recovery", "yubico").Must().Help("Type of the second factor."),
				"totp":      schema.Text().Help("The TOTP secret as a URI: otpauth://totp/..."),
				"value":     schema.Text().Help("The current one-time code, or the security key's response to the challenge."),
				"challenge": schema.Text().Help("The registration challenge that the security key responded to."),
			})},
		{At: "GET" + at, Text: "Show a second factor.", Authorize: see, Do: d.oneFactor},
		{At: "PUT" + at, Text: "Change the description of a second factor, or enable or disable it.", For: method.People, Authorize: change, Do: d.changeFactor,
			Keys: confirmed.With(description).With(schema.Keys{"enable": schema.Bool().Help("Enable this second factor for logins.")})},
		{At: "DELETE" + at, Text: "Delete a second factor.", For: method.People, Authorize: change, Keys: confirmed, Do: d.deleteFactor},
		{At: "GET /access/users/{userid}/tfa", Text: "Show which types of second factor a user has set up.", Authorize: see, Do: d.factorTypes,
			Keys: schema.Keys{"multiple": schema.Bool().Else(0).Help("List all of the user's factor types.")}},
		{At: "PUT /access/users/{userid}/unlock-tfa", Tool: "pveum user tfa unlock <userid>", Text: "Unlock a user's second factors after too many failed attempts.",
			Authorize: d.over("", "User.Modify"), Do: func(ctx context.Context, c *method.Call) (any, error) {
				locked, err := d.factors.Unlock(ctx, c.Values["userid"])
				return method.Flag(locked), err
			}},
	}
}

// onlyRoot keeps all others from root's factors.
func onlyRoot(c *method.Call) error {
	if c.Values["userid"] == user.Root && !c.Root() {
		return forbidden
	}
	return nil
}

func describeFactor(one user.Factor) method.Record {
	r := method.Record{"id": one.ID, "type": one.Type, "description": one.Description, "created": one.Created}
	if one.Disabled {
		r["enable"] = 0
	}
	if one.Type == user.Recovery {
		r["remaining"] = len(factor.UnusedKeys(one))
	}
	return r
}

func describeFactors(all []user.Factor) []method.Record {
	records := []method.Record{}
	for _, one := range all {
		records = append(records, describeFactor(one))
	}
	return records
}

// locks adds to a record how a user is locked out.
func locks(r method.Record, f user.Factors, name string) {
	codes, until := f.Locked(name)
	if codes {
		r["totp-locked"] = 1
	}
	if until > 0 {
		r["tfa-locked-until"] = until
	}
}

func (d domain) listFactors(_ context.Context, c *method.Call) (any, error) {
	rules, err := d.Who.RulesFor(c)
	if err != nil {
		return nil, err
	}
	f, err := d.factors.All()
	all := []method.Record{}
	for _, name := range f.Users() {
		if rules.Users[name] != nil && sees(c, rules, name) {
			r := method.Record{"userid": name, "entries": describeFactors(f.Of(name))}
			locks(r, f, name)
			all = append(all, r)
		}
	}
	return all, err
}

func (d domain) factorsOf(_ context.Context, c *method.Call) (any, error) {
	all, err := d.factors.Of(c.Values["userid"])
	return describeFactors(all), err
}

func (d domain) oneFactor(_ context.Context, c *method.Call) (any, error) {
	all, err := d.factors.Of(c.Values["userid"])
	if err != nil {
		return nil, err
	}
	for _, one := range all {
		if one.ID == c.Values["id"] {
			return describeFactor(one), nil
		}
	}
	return nil, &method.Refusal{Status: http.StatusNotFound, Text: "no such second factor"}
}

func (d domain) factorTypes(_ context.Context, c *method.Call) (any, error) {
	all, err := d.factors.Of(c.Values["userid"])
	if err != nil {
		return nil, err
	}
	_, realm, _, err := d.Realms.RealmOf(d.Tree, c.Values["userid"])
	r := method.Record{}
	r.Put("realm", realm.Factor)
	types := []string{}
	for _, one := range all {
		if !one.Disabled && !slices.Contains(types, one.Type) {
			types = append(types, one.Type)
		}
	}
	switch {
	case c.Bool("multiple"):
		r["types"] = types
	case slices.Contains(types, "totp"):
		r["user"] = "oath"
	case slices.Contains(types, "u2f"):
		r["user"] = "u2f"
	}
	return r, err
}

func (d domain) addFactor(ctx context.Context, c *method.Call) (any, error) {
	if err := d.confirm(ctx, c, "password"); err != nil {
		return nil, err
	}
	name := c.Values["userid"]
	_, realm, _, err := d.Realms.RealmOf(d.Tree, name)
	if err != nil {
		return nil, err
	}
	added, err := d.factors.Add(ctx, name, realm, factor.Wish{Type: c.Values["type"], Description: c.Values["description"], TOTP: c.Values["totp"],
		Value: c.Values["value"], Challenge: c.Values["challenge"], Site: c.Site})
	if unfit, ok := errors.AsType[factor.ParameterError](err); ok {
		return nil, method.BadParameter(map[string]string{unfit.Key: unfit.Reason})
	}
	if err != nil {
		return nil, err
	}
	if added.Question != "" {
		return method.Record{"id": nil, "challenge": added.Question}, nil
	}
	r := method.Record{"id": added.ID}
	if added.Recovery != nil {
		r["recovery"] = added.Recovery
	}
	_ = d.logChange(c, nil, "added second factor '%s' (%s) for user '%s'", added.ID, c.Values["type"], name)
	return r, d.accounts.MarkFactors(ctx, name, true)
}

func (d domain) changeFactor(ctx context.Context, c *method.Call) (any, error) {
	if err := d.confirm(ctx, c, "password"); err != nil {
		return nil, err
	}
	err := d.factors.Change(ctx, c.Values["userid"], c.Values["id"], func(one *user.Factor) {
		if description, given := c.Values["description"]; given {
			one.Description = description
		}
		if c.Has("enable") {
			one.Disabled = !c.Bool("enable")
		}
	})
	return nil, d.logChange(c, err, "changed second factor '%s' of user '%s'", c.Values["id"], c.Values["userid"])
}

func (d domain) deleteFactor(ctx context.Context, c *method.Call) (any, error) {
	if err := d.confirm(ctx, c, "password"); err != nil {
		return nil, err
	}
	name := c.Values["userid"]
	err := d.accounts.DeleteFactor(ctx, name, c.Values["id"])
	if d.logChange(c, err, "deleted second factor '%s' of user '%s'", c.Values["id"], name) != nil {
		return nil, err
	}
	left, err := d.factors.Of(name)
	if err != nil || len(left) > 0 {
		return nil, err
	}
	return nil, d.accounts.MarkFactors(ctx, name, false)
}
