package tallymesh;

/** A name or value does not fit the contract, or not exactly. Nothing was sent. */
public final class InvalidValueException extends TallymeshException {
  private static final long serialVersionUID = 1;

  InvalidValueException(String code, String message) { super(code, message, null); }
}
