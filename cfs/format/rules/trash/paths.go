package trash

// InventoryPath is where the entry keeps the agents' record of the guest's volumes, once it is stored.
func (e Entry) InventoryPath() string { return e.file(inventoryEnding) }
