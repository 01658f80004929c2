from .life import main

main()
