/** Client library for Tallymesh. Begin with {@link tallymesh.Client} and {@link tallymesh.Operation}. */
package tallymesh;
