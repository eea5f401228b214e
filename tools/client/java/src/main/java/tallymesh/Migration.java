package tallymesh;

/** The version of a contract whose activation has changed a row. */
public final class Migration {
  private final String contract, proposal;
  private final long version;

  Migration(Object data) {
    contract = Json.text(data, "contract");
    version = Json.member(data, "version", Long.class);
    proposal = Json.text(data, "proposal");
  }

  /** {@return the name of the contract} */
  public String contract() { return contract; }
  /** {@return the version that came into force} */
  public long version() { return version; }
  /** {@return the id of its proposal} */
  public String proposal() { return proposal; }

  @Override
  public String toString() {
    return "Migration of " + contract + " to version " + version;
  }
}
