package verbs

import (
	"context"
	"errors"
	"fmt"

	"etcpve/agents/guest/guestkit"
	"etcpve/agents/guest/job"
	"etcpve/cfs/format/guest"
	"etcpve/cfs/format/schema"
)

// ImportDisk makes a volume of an image, as an unused disk or as a drive.
func (j Work) ImportDisk(ctx context.Context) error {
	if _, err := j.Unlocked(ctx); err != nil {
		return err
	}
	w := job.Wish{Volume: guest.Volume{Kind: j.Kind, Key: "unused0", Bus: "unused", Options: schema.Values{}}, From: j.Text("source")}
	if format := j.Text("format"); format != "" {
		w.Options["format"] = format
	}
	target := j.Text("target-disk")
	if target != "" {
		v, err := guest.ParseVolume(j.Kind, target, j.Text("storage")+":0")
		if err != nil {
			return err
		}
		v.Options = w.Options
		w.Volume = v
	}
	j.Log.Printf("importing disk '%s' to %s ...", w.From, j.Name())
	err := j.FillFrom(ctx, j.VMID, &w, j.Text("storage"))
	key := target
	if err == nil {
		err = j.Edit(ctx, j.VMID, func(c *guest.Config) error {
			if target == "" {
				if err := guestkit.AddUnused(c.Main, w.Volume.Volume); err != nil {
					return err
				}
				key = unusedOf(c, w.Volume.Volume)
				return nil
			}
			if c.Main.Has(target) {
				return fmt.Errorf("target disk '%s' already exists", target)
			}
			c.Main.Set(target, w.String())
			return job.CheckText(c)
		})
	}
	if err != nil {
		return errors.Join(err, j.Discard(context.WithoutCancel(ctx)))
	}
	j.Log.Printf("%s: successfully imported disk '%s'", key, w.Volume.Volume)
	return j.convertNewDisks(ctx)
}

func unusedOf(c *guest.Config, volume string) string {
	for _, key := range c.Main.Series("unused") {
		if guest.BareVolume(c.Main.Get(key)) == volume {
			return key
		}
	}
	return ""
}
