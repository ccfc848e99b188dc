module shoal

go 1.27
