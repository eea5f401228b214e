package tallymesh;

/** What a call can throw. The subclass says whether an operation has taken effect. */
public abstract class TallymeshException extends RuntimeException {
  private static final long serialVersionUID = 1;
  /** For programs. */
  private final String code;

  TallymeshException(String code, String message, Throwable cause) {
    super(message, cause);
    this.code = code;
  }

  /** {@return the code for programs, such as "unknown_field"} */
  public String code() { return code; }
}
