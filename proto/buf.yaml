version: v2
modules:
  - path: .
breaking:
  # WIRE would allow removing a method or renaming a field. The engine stores messages as JSON, by their fields' names.
  use:
    - PACKAGE
    - FIELD_NO_DELETE_UNLESS_NUMBER_RESERVED
  except:
    - FIELD_NO_DELETE
