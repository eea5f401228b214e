package tallymesh;

/** In place of a value that the account cannot decrypt. */
public final class Encrypted {
  private final String reason;

  Encrypted(String reason) { this.reason = reason; }

  /** {@return why, such as "not_a_reader"} */
  public String reason() { return reason; }

  @Override
  public String toString() {
    return "Encrypted(" + reason + ")";
  }
}
